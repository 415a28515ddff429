import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { MetadataImage } from '../../image/image.ts';
import { scramKey, ScramMechanism } from '../../image/scram-credential.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../../settings/outcome.ts';

export interface DescribedUser extends Outcome {
  readonly user: string;
  readonly credentials: readonly { readonly mechanism: number; readonly iterations: number }[];
}

/**
 * Describes the given users in order, or all users if none are given. The response must expose only
 * mechanisms and iteration counts.
 */
export function describeCredentials(
  image: MetadataImage,
  users: readonly string[] | null,
): readonly DescribedUser[] {
  const requested =
    users === null || users.length === 0
      ? new Set(image.scramCredentials.values().map(({ user }) => user))
      : new Set(users);
  const seen = new Set<string>();
  const duplicates = new Set<string>();
  for (const user of users ?? []) (seen.has(user) ? duplicates : seen).add(user);
  return [...requested].map((user) => {
    if (duplicates.has(user))
      return {
        user,
        credentials: [],
        ...errorOutcome(
          ErrorCode.DUPLICATE_RESOURCE,
          `Cannot describe SCRAM credentials for the same user twice in a single request: ${user}`,
        ),
      };
    const credentials = Object.values(ScramMechanism)
      .map((mechanism) => image.scramCredentials.get(scramKey(user, mechanism)))
      .filter((credential) => credential !== undefined);
    if (credentials.length > 0) return { user, credentials, ...SUCCESS };
    return {
      user,
      credentials: [],
      ...errorOutcome(
        ErrorCode.RESOURCE_NOT_FOUND,
        `Attempt to describe a user credential that does not exist: ${user}`,
      ),
    };
  });
}
