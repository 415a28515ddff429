// The warning of `moldau users set` and `moldau users remove` for a broker that cannot end a static password.

/** Returns the warning for a user whose password in `sasl.jaas.config` the broker has not overridden. */
export function staticPasswordWarning(user: string): string {
  return (
    `Only the SCRAM credentials of ${user} were changed, because the broker is not Moldau. ` +
    'If sasl.jaas.config has a password for this user, that password stays valid. Remove it from the config.'
  );
}
