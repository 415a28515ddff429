// Resolves S3 credentials and configuration from the standard AWS sources, using the AWS libraries.
//
//   credentials   environment, ~/.aws (profiles, SSO, processes), web identity, container and instance roles
//   region        AWS_REGION, AWS_DEFAULT_REGION, the profile
//   endpoint      AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the profile
//
// Temporary credentials are refreshed before they expire.
//
// Invariants: reloading credentials bypasses the file cache, because the files may contain rotated keys.

import { defaultProvider } from '@aws-sdk/credential-provider-node';
import { Sha256 } from '@smithy/core/checksum';
import { loadConfig } from '@smithy/core/config';
import { SignatureV4 } from '@smithy/signature-v4';

import { ObjectStoreError } from '../object-store.ts';

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface RequestToSign {
  readonly method: string;
  readonly protocol: string;
  readonly hostname: string;
  readonly path: string;
  readonly query: Record<string, string>;
  readonly headers: Record<string, string>;
}

export class S3Signer {
  readonly #region: string;
  readonly #staticCredentials: S3Credentials | undefined;
  #signer: SignatureV4;
  #hadCredentials = false;

  constructor(region: string, credentials: S3Credentials | undefined) {
    this.#region = region;
    this.#staticCredentials = credentials;
    this.#signer = this.#newSigner();
  }

  /**
   * Returns the signed request headers.
   *
   * @throws ObjectStoreError with code `REFUSED` if credentials were never found, or `UNAVAILABLE` if they
   *   were found before, which suggests that the provider is unreachable
   */
  async sign(request: RequestToSign, nowMs: number): Promise<Record<string, string>> {
    try {
      const signed = await this.#signer.sign(request, { signingDate: new Date(nowMs) });
      this.#hadCredentials = true;
      return signed.headers;
    } catch (error) {
      this.reloadCredentials();
      // The message from the library lists the sources that it tried and contains no secrets.
      throw new ObjectStoreError(
        this.#hadCredentials ? 'UNAVAILABLE' : 'REFUSED',
        `no credentials were found (${(error as Error).message}). Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, name a profile in AWS_PROFILE, or give this machine a role`,
      );
    }
  }

  /** Discards the cached credentials, so that the next request resolves them again. */
  reloadCredentials(): void {
    this.#signer = this.#newSigner();
  }

  #newSigner(): SignatureV4 {
    return new SignatureV4({
      service: 's3',
      region: this.#region,
      credentials: this.#staticCredentials ?? defaultProvider({ ignoreCache: true }),
      sha256: Sha256,
      uriEscapePath: false,
    });
  }
}

/** Returns the endpoint and region from the environment or the AWS profile. */
export async function loadS3Config(): Promise<{ endpoint: string | undefined; region: string | undefined }> {
  const [endpoint, region] = await Promise.all([
    loadConfigValue(['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'], 'endpoint_url'),
    loadConfigValue(['AWS_REGION', 'AWS_DEFAULT_REGION'], 'region'),
  ]);
  return { endpoint, region };
}

async function loadConfigValue(variables: readonly string[], entry: string): Promise<string | undefined> {
  const value = await loadConfig(
    {
      environmentVariableSelector: (environment) =>
        variables.map((name) => environment[name]).find((found) => found !== undefined && found !== ''),
      configFileSelector: (profile) => profile[entry],
      default: '',
    },
    { ignoreCache: true },
  )();
  return value === '' ? undefined : value;
}
