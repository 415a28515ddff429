// Translates the client library's hints to CLI flags. For example, `tls: { ca }` becomes `--tls-ca`.
//
// Invariant: every backquoted option in the library's connection and authentication hints has an entry here.
// hint-text.test.ts checks this against the library's source.

const REPLACEMENTS: readonly (readonly [string, string])[] = [
  [
    'Check that the broker is running and that the port is correct.',
    'Check that the broker is running ("moldau serve" starts one) and that --brokers has its address.',
  ],
  ['as `tls: { ca }` (PEM)', 'with --tls-ca'],
  ['`tls: { rejectUnauthorized: false }`', '--tls-insecure'],
  ['`tls: { cert, key }` (PEM)', '--tls-cert and --tls-key'],
  ['`tls: { cert, key }`', '--tls-cert and --tls-key'],
  ['as `tls: { servername }`', 'with --tls-server-name'],
  [
    '`tls: true`, or the TLS options that the cluster requires',
    '--tls (and --tls-ca for a private CA)',
  ],
  [
    'Set `tls: { minVersion, maxVersion }` to match the cluster.',
    'For very old brokers, set NODE_OPTIONS=--tls-min-v1.0.',
  ],
  [
    'The error was thrown by the `sasl.token` function.',
    'The token is read from --sasl-password-file or --sasl-password-env.',
  ],
  [
    'The `sasl.token` function must resolve or reject within `connectTimeout`. Add a timeout to ' + 'the requests that it makes.',
    'The file given to --sasl-password-file must be readable immediately. A pipe without a writer blocks.',
  ],
  [
    'The error was thrown by the `sasl.exchange` function.',
    'The error comes from the client side of the authentication exchange.',
  ],
  ['Set `sasl.mechanism` to one of these', 'Choose one of these with --sasl'],
  ['the `tls` option', '--tls'],
['the `sasl` option', '--sasl and --sasl-user'],
  ['`sasl`', '--sasl and --sasl-user'],
];

/** Replaces library option names in a hint with CLI flags. */
export function toCliHint(hint: string): string {
  let text = hint;
  for (const [library, command] of REPLACEMENTS) text = text.replaceAll(library, command);
  return text.replaceAll(/\b[Ss]et (?=--)/g, (word) => (word.startsWith('S') ? 'Pass ' : 'pass '));
}
