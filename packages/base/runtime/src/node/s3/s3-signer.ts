// Resolves the AWS credentials and configuration, and signs requests. The AWS libraries read the standard
// sources:
//
//   credentials   environment, ~/.aws (profiles, SSO, processes), web identity, container and instance roles
//   region        AWS_REGION, AWS_DEFAULT_REGION, the profile
//   endpoint      AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the profile
//   trusted CAs   AWS_CA_BUNDLE, the profile
//
// Temporary credentials are refreshed before they expire.
//
// Invariants:
// - Errors contain no credentials.
// - Reloading credentials bypasses the AWS libraries' file cache, because the files might contain rotated
//   keys.
// - Requests to STS and SSO use the proxy and the CAs of the bucket, and their responses have a size limit.

import { readFile } from 'node:fs/promises';
import { defaultProvider } from '@aws-sdk/credential-provider-node';
import { Sha256 } from '@smithy/core/checksum';
import { loadConfig } from '@smithy/core/config';
import { SignatureV4 } from '@smithy/signature-v4';
import { ObjectStoreError } from '../../object-store.ts';
import { type HttpTransport, readBounded, toErrorCode, toReason } from '../buckets/http-transport.ts';

const MAX_CREDENTIALS_BYTES = 64 * 1024;
/** All requests wait for the same credentials, so a request for them must not hang. */
const CREDENTIALS_TIMEOUT_MS = 10_000;

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface S3Config {
  readonly endpoint: string | undefined;
  readonly region: string | undefined;
  /** The certificates that replace the default CAs, in PEM format. */
  readonly ca: string | undefined;
}

/** A request in the form of the AWS libraries. */
interface AwsRequest {
  readonly method: string;
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly query: Record<string, string>;
  readonly headers: Record<string, string>;
  readonly body?: string | Uint8Array;
}

/** The fields that the AWS libraries add to an error. */
interface ProviderError extends NodeJS.ErrnoException {
  readonly $metadata?: { readonly httpStatusCode?: number };
}

/** If the service that one of these names fails, the libraries only say that no source has credentials. */
const SERVICE_VARIABLES = [
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
  'AWS_EC2_METADATA_SERVICE_ENDPOINT',
];
/** STS reports these temporary conditions with the status 400. */
const TEMPORARY_STS_ERRORS = /^(?:Throttling|IDPCommunicationError|ExpiredToken)/;

export class S3Signer {
  readonly #region: string;
  readonly #staticCredentials: S3Credentials | undefined;
  readonly #transport: HttpTransport;
  #signer: SignatureV4;
  #hadCredentials = false;

  constructor(region: string, credentials: S3Credentials | undefined, transport: HttpTransport) {
    this.#region = region;
    this.#staticCredentials = credentials;
    this.#transport = transport;
    this.#signer = this.#newSigner();
  }

  /**
   * Returns the signed request headers.
   *
   * @throws ObjectStoreError if no credentials are found. The code is `UNAVAILABLE` if an earlier call found
   *   credentials, or if a credential service can be down. Otherwise the code is `NON_RETRIABLE`.
   */
  async sign(request: AwsRequest, nowMs: number): Promise<Record<string, string>> {
    try {
      const signed = await this.#signer.sign(request, { signingDate: new Date(nowMs) });
      this.#hadCredentials = true;
      return signed.headers;
    } catch (error) {
      this.reloadCredentials();
      // The message from the library lists the sources that it tried and contains no secrets.
      const reason = toReason((error as Error).message);
      if (isServiceOutage(error as ProviderError))
        throw new ObjectStoreError('UNAVAILABLE', `the credential service issued no credentials (${reason})`);
      throw new ObjectStoreError(
        this.#hadCredentials ? 'UNAVAILABLE' : 'NON_RETRIABLE',
        `no credentials were found (${reason}). Set AWS_ACCESS_KEY_ID and ` +
          'AWS_SECRET_ACCESS_KEY, name a profile in AWS_PROFILE, or attach an IAM role to this machine',
      );
    }
  }

  /** Discards the cached credentials, so that the next request resolves them again. */
  reloadCredentials(): void {
    this.#signer = this.#newSigner();
  }

  #newSigner(): SignatureV4 {
    const clientConfig = { requestHandler: toRequestHandler(this.#transport) };
    return new SignatureV4({
      service: 's3',
      region: this.#region,
      credentials: this.#staticCredentials ?? defaultProvider({ ignoreCache: true, clientConfig }),
      sha256: Sha256,
      uriEscapePath: false,
    });
  }
}

/**
 * Returns the configuration from the environment or the AWS profile.
 *
 * @throws ObjectStoreError with code `NON_RETRIABLE` if the CAs cannot be read
 */
export async function loadS3Config(): Promise<S3Config> {
  const [endpoint, region, caFile] = await Promise.all([
    loadConfigValue(['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'], 'endpoint_url'),
    loadConfigValue(['AWS_REGION', 'AWS_DEFAULT_REGION'], 'region'),
    loadConfigValue(['AWS_CA_BUNDLE'], 'ca_bundle'),
  ]);
  return { endpoint, region, ca: caFile === undefined ? undefined : await readCaBundle(caFile) };
}

function isServiceOutage({ name, $metadata }: ProviderError): boolean {
  if ($metadata === undefined) return SERVICE_VARIABLES.some((variable) => Boolean(process.env[variable]));
  // A request without a status got no response.
  return toErrorCode($metadata.httpStatusCode ?? 503) === 'UNAVAILABLE' || TEMPORARY_STS_ERRORS.test(name);
}

async function readCaBundle(file: string): Promise<string> {
  const invalid = (reason: string | undefined): ObjectStoreError =>
    new ObjectStoreError(
      'NON_RETRIABLE',
      `Cannot use ${file} (AWS_CA_BUNDLE or ca_bundle): ${reason}. Name a readable file in PEM format.`,
    );
  const pem = await readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
    throw invalid(error.code);
  });
  if (!pem.includes('CERTIFICATE-----')) throw invalid('it has no certificate');
  return pem;
}

async function loadConfigValue(
  variables: readonly string[],
  profileKey: string,
): Promise<string | undefined> {
  const value = await loadConfig(
    {
      environmentVariableSelector: (environment) =>
        variables.map((name) => environment[name]).find((found) => found !== undefined && found !== ''),
      configFileSelector: (profile) => profile[profileKey],
      default: '',
    },
    { ignoreCache: true },
  )();
  return value === '' ? undefined : value;
}

/** Lets the AWS libraries send their requests through our transport. */
function toRequestHandler(transport: HttpTransport): { handle(request: AwsRequest): Promise<object> } {
  return {
    async handle({ method, protocol, hostname, port, path, query, headers, body }) {
      const response = await transport.send({
        method,
        url: `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}${withQuery(path, query)}`,
        headers,
        body: body === undefined ? [] : [Buffer.from(body)],
        signal: AbortSignal.timeout(CREDENTIALS_TIMEOUT_MS),
      });
      const content = await readBounded(response.body, MAX_CREDENTIALS_BYTES);
      return { response: { statusCode: response.status, headers: response.headers, body: content } };
    },
  };
}

/** Appends a query to a path, with spaces encoded as the signature has them. */
export function withQuery(path: string, query: Record<string, string>): string {
  const search = new URLSearchParams(query).toString().replaceAll('+', '%20');
  return search === '' ? path : `${path}?${search}`;
}
