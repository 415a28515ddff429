// Translates the client library's hints to CLI flags. For example, `tls: { ca }` becomes `--tls-ca`.
//
// Invariant: every backquoted option in the library's connection and authentication hints has an entry here.
// hint-text.test.ts checks this against the library's source.

const WORDS: readonly (readonly [string, string])[] = [
  [
    'Check that the broker runs and that the port is right.',
    'Check that the broker runs ("moldau serve" runs one), and that --brokers names its address.',
  ],
  ['as `tls: { ca }` (PEM)', 'with --tls-ca'],
  ['`tls: { rejectUnauthorized: false }`', '--tls-insecure'],
  ['`tls: { cert, key }` (PEM)', '--tls-cert and --tls-key'],
  ['`tls: { cert, key }`', '--tls-cert and --tls-key'],
  ['as `tls: { servername }`', 'with --tls-server-name'],
  [
    '`tls: true` (or the TLS options that the cluster needs)',
    '--tls (and --tls-ca, if it has a CA of its own)',
  ],
  [
    '`tls: { minVersion, maxVersion }` as the cluster needs',
    'NODE_OPTIONS=--tls-min-v1.0 for very old brokers',
  ],
  [
    'The error comes from the `token` function given to `sasl`.',
    'The token is read from where --sasl-password-file or --sasl-password-env say.',
  ],
  [
    'The `token` function given to `sasl` has to resolve or reject within `connectTimeout`: give the requests it makes a time-out of their own.',
    'The file that --sasl-password-file names has to be readable at once: a pipe that nobody writes to is not.',
  ],
  [
    'The error comes from the `exchange` function given to `sasl`.',
    'The error comes from this side of the log-in.',
  ],
  ['Set `sasl.mechanism` to one of these', 'Choose one of these with --sasl'],
  ['`tls`', '--tls'],
  ['`sasl`', '--sasl and --sasl-user'],
];

/** Replaces library option names in a hint with CLI flags. */
export function hintText(hint: string): string {
  let text = hint;
  for (const [library, command] of WORDS) text = text.replaceAll(library, command);
  return text.replaceAll(/\b[Ss]et (?=--)/g, (word) => (word.startsWith('S') ? 'Give ' : 'give '));
}
