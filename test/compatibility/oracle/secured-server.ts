// The server (Moldau or Kafka) of the authentication comparisons. It has a plaintext listener and a SASL
// listener.
import type { RequestSender } from '@moldau/broker/test-support';

export interface SecuredServer {
  /** Opens a connection to the SASL listener or the plaintext listener. */
  readonly open: (sasl: boolean) => Promise<RequestSender>;
  /** Returns the server's time in ms since the Unix epoch. */
  readonly now: () => number;
  /** Waits until earlier changes have propagated. */
  readonly awaitPropagation: () => Promise<void>;
}

const MODULES = 'org.apache.kafka.common.security';
const USERS = ['al', 'bo', 'cy', 'di'].map((user) => `user_${user}="${user}"`).join(' ');

/**
 * Returns the server's configs. The PLAIN users are `al`, `bo`, `cy` and `di`, and each password equals the
 * user name. `cy` is a super user.
 * @param plaintext address of the plaintext listener
 * @param sasl address of the SASL listener
 */
export const securedConfigs = (plaintext: string, sasl: string): string[] => [
  `listeners=IN://${sasl},PLAINTEXT://${plaintext}`,
  'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
  'inter.broker.listener.name=PLAINTEXT',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
  `listener.name.in.plain.sasl.jaas.config=${MODULES}.plain.PlainLoginModule required ${USERS};`,
  ...['scram-sha-256', 'scram-sha-512'].map(
    (mechanism) =>
      `listener.name.in.${mechanism}.sasl.jaas.config=${MODULES}.scram.ScramLoginModule required;`,
  ),
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:cy;User:ANONYMOUS',
  'delegation.token.secret.key=key',
];
