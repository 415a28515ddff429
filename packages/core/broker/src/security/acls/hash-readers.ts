// Hashes the ACLs for reading a topic, so that an undeletion can detect that they have changed.
//
// Invariant: each version of the ACLs is scanned once, however many topics a request deletes or describes.
import { hash } from 'node:crypto';
import { AclOperation, PatternType, ResourceType, WILDCARD } from '@moldau/protocol/acls';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { MAX_NAME_LENGTH } from '../../metadata-image/topic-name.ts';

/** The ACLs of one resource pattern that allow or deny reading. */
interface Readers {
  readonly aclKeys: string[];
  hash?: string;
}

/** Has each pattern with an ACL for any operation, by resource name. */
interface ReaderIndex {
  readonly literal: Map<string, Readers>;
  readonly prefixed: Map<string, Readers>;
}

const indexes = new WeakMap<MetadataImage['acls'], ReaderIndex>();

export function hashReaders({ acls }: Pick<MetadataImage, 'acls'>, topic: string): string {
  if (!indexes.has(acls)) indexes.set(acls, buildIndex(acls));
  const { literal, prefixed } = indexes.get(acls)!;
  const candidates = [literal.get(WILDCARD), literal.get(topic)];
  for (let length = Math.min(topic.length, MAX_NAME_LENGTH); length > 0; length--)
    candidates.push(prefixed.get(topic.slice(0, length)));
  const matching = candidates.filter((readers) => readers !== undefined);
  // With `allow.everyone.if.no.acl.found`, removing the last ACL of any kind adds readers.
  if (matching.length === 0) return '';
  return hashSet(
    matching
      .filter(({ aclKeys }) => aclKeys.length > 0)
      .map((readers) => (readers.hash ??= hashSet(readers.aclKeys))),
  );
}

function buildIndex(acls: MetadataImage['acls']): ReaderIndex {
  const index: ReaderIndex = { literal: new Map(), prefixed: new Map() };
  for (const [key, { resourceType, resourceName, patternType, operation }] of acls) {
    if (resourceType !== ResourceType.TOPIC) continue;
    const byName = patternType === PatternType.LITERAL ? index.literal : index.prefixed;
    if (!byName.has(resourceName)) byName.set(resourceName, { aclKeys: [] });
    if (operation === AclOperation.READ || operation === AclOperation.ALL)
      byName.get(resourceName)!.aclKeys.push(key);
  }
  return index;
}

const hashSet = (texts: readonly string[]): string =>
  hash('sha256', JSON.stringify(texts.toSorted()), 'base64url');
