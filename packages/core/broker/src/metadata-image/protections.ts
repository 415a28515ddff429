// The protections that the metadata remembers, so that no later start goes without one of them.

export const PROTECTIONS = ['authentication', 'tls', 'acls', 'no-open-listener'] as const;

/**
 * - `authentication`: a listener requires SASL or a client certificate.
 * - `tls`: a listener encrypts its connections.
 * - `acls`: an authorizer is configured.
 * - `no-open-listener`: no listener serves anonymous clients without an authorizer.
 */
export type Protection = (typeof PROTECTIONS)[number];
