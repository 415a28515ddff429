// The `--from` options of `moldau mirror create` and `update`. They resemble the connection options, but the
// brokers use them. The CLI reads the files and the password, and sends their content.
//
// Invariant: the environment's and the default profile's credentials for this cluster never reach a source.
import type { MirrorSource } from '@moldau/mirror/admin';
import { type Command, Option } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import {
  type ConfigSource,
  type ConnectionOptions,
  connectionOptions,
  resolveConnectionConfig,
} from '../command/connection-options.ts';

const HELP_GROUP = 'Source options:';
const PASSWORD_VARIABLE = 'MOLDAU_SOURCE_PASSWORD';
/** The connection options that apply to a source. */
const FLAGS = /^--(?:profile|tls(?!-any-host).*|sasl(?!-password$).*)$/;

export type SourceOptions = Readonly<Record<`from${string}`, unknown>> & {
  readonly from?: readonly string[];
  readonly fromOauthUrl?: string;
  readonly fromOauthScope?: string;
};

export function addSourceOptions(command: Command): Command {
  const all = connectionOptions();
  const copy = (flags: string, description: string, { parseArg }: Option): Option =>
    parseArg === undefined
      ? new Option(flags, description)
      : new Option(flags, description).argParser(parseArg);
  const options = [
    copy('--from <host:port,…>', "the source's bootstrap servers, as the brokers reach them", all[0]!),
    ...all
      .filter(({ long }) => FLAGS.test(long ?? ''))
      .map((option) =>
        copy(option.flags.replace('--', '--from-'), option.description.replace(/ \(env: .*\)/, ''), option),
      ),
    new Option(
      '--from-oauth-url <url>',
      'get OAUTHBEARER tokens here, with the user and password as client id and secret',
    ),
    new Option('--from-oauth-scope <scope>', 'the scope of those tokens'),
  ];
  for (const option of options) command.addOption(option.helpGroup(HELP_GROUP));
  return command;
}

/**
 * Returns null if there is no source option.
 * @throws CommandFailure if the options are incomplete, or a file cannot be read
 */
export function resolveSource(options: SourceOptions, sources: ConfigSource): MirrorSource | null {
  const given = Object.entries(options).filter(([name]) => /^from(?:$|[A-Z])/.test(name));
  if (given.length === 0) return null;
  const connection: ConnectionOptions = Object.fromEntries(
    given.map(([name, value]) => [
      name === 'from' ? 'brokers' : name[4]!.toLowerCase() + name.slice(5),
      value,
    ]),
  );
  if (connection.brokers === undefined && connection.profile === undefined)
    throw usageFailure(
      'The source options need --from or --from-profile.',
      'They replace all earlier ones together.',
    );
  const hasSecret = [connection.saslPasswordEnv, connection.saslPasswordFile, connection.profile].some(
    (each) => each !== undefined,
  );
  const { MOLDAU_SASL_PASSWORD: _, ...environment } = sources.environment;
  const { brokers, tls, sasl } = resolveConnectionConfig(
    hasSecret ? connection : { ...connection, saslPasswordEnv: PASSWORD_VARIABLE },
    { ...sources, environment },
  );
  const { fromOauthUrl: tokenUrl = null, fromOauthScope: scope = null } = options;
  if (tokenUrl !== null && (sasl?.mechanism !== 'OAUTHBEARER' || sasl.username === ''))
    throw usageFailure(
      '--from-oauth-url needs --from-sasl OAUTHBEARER, and the client id in --from-sasl-user.',
    );
  if (scope !== null && tokenUrl === null) throw usageFailure('--from-oauth-scope needs --from-oauth-url.');
  if (sasl === undefined && (connection.saslPasswordEnv ?? connection.saslPasswordFile) !== undefined)
    throw usageFailure('A password for the source needs --from-sasl with a mechanism.');
  const pem = (text: string | undefined): Uint8Array | null =>
    text === undefined ? null : Buffer.from(text);
  return {
    brokers: [...brokers],
    tls:
      tls === undefined
        ? null
        : {
            ca: pem(tls.ca),
            cert: pem(tls.cert),
            key: pem(tls.key),
            serverName: tls.servername ?? null,
            insecure: tls.rejectUnauthorized === false,
          },
    sasl:
      sasl === undefined
        ? null
        : { mechanism: sasl.mechanism, user: sasl.username, password: sasl.secret(), tokenUrl, scope },
  };
}
