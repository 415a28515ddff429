// Turns the commands of a mirror into metadata changes.
//
// Invariants:
// - A mirrored topic belongs to a stored mirror, which cannot be deleted before it has released the topic.
// - Closing a topic raises its leader epochs in the same change. That fences the appends of the mirror.
// - All topics of a `release` command become writable in one change.
import assert from 'node:assert';
import { ErrorCode } from '@moldau/protocol';
import {
  type Mirror,
  type MirrorCommand,
  type MirroredTopic,
  MirrorError,
  type TopicNotice,
} from '@moldau/protocol/mirror';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { importCredentials, importOverrides } from '../../security/scram-credentials.ts';
import { EPOCH_MARGIN, followTopics, type MirrorContext, raiseEpochs } from './mirrored-topics.ts';
import { separateProducerIds } from './producer-ids.ts';

const MAX_MIRRORS = 100;
const FINAL_STATES = { promoting: 'promoted', 'failing-over': 'failed-over' } as const;

type Command<Kind> = Extract<MirrorCommand, { kind: Kind }>;

/**
 * Returns the changes and the notices for a command, for use in `MetadataStore.propose`.
 * @throws MirrorError if the mirror's state does not allow the command
 */
export function applyMirrorCommand(
  image: MetadataImage,
  name: string,
  command: MirrorCommand,
  context: MirrorContext,
): { readonly changes: readonly MetadataChange[]; readonly response: readonly TopicNotice[] } {
  if (command.kind === 'follow')
    return followTopics(image, requireFollowing(image, name), command.topics, context);
  return { changes: planChanges(image, name, command, context), response: [] };
}

function planChanges(
  image: MetadataImage,
  name: string,
  command: Exclude<MirrorCommand, Command<'follow'>>,
  { random }: MirrorContext,
): MetadataChange[] {
  switch (command.kind) {
    case 'create':
      if (image.mirrors.has(name))
        throw new MirrorError(ErrorCode.DUPLICATE_RESOURCE, `The mirror ${name} already exists.`);
      if (image.mirrors.size >= MAX_MIRRORS)
        throw new MirrorError(
          ErrorCode.POLICY_VIOLATION,
          `A cluster can have at most ${MAX_MIRRORS} mirrors.`,
        );
      return [setMirror(command.mirror, command.claims), ...separateProducerIds(image, 0, random)];
    case 'update': {
      const { completeAsOfMs, releasedTopics } = requireFollowing(image, name);
      return [setMirror({ ...command.mirror, completeAsOfMs, releasedTopics }, command.claims)];
    }
    case 'delete':
      return [deleteMirror(image, requireMirror(image, name))];
    case 'separate-producer-ids':
      return separateProducerIds(image, command.sourceNextId, random);
    case 'stop':
      return stopPartition(image, name, command);
    case 'record-progress':
      return [setMirror({ ...requireFollowing(image, name), completeAsOfMs: command.completeAsOfMs })];
    case 'claim': {
      requireFollowing(image, name);
      const added = command.added.map((key) => [key, name] as const);
      const removed = command.removed.map((key) => [key, null] as const);
      return [{ kind: 'mirrors-changed', entries: [...added, ...removed] }];
    }
    case 'set-users':
    case 'override-passwords': {
      requireFollowing(image, name);
      const result =
        command.kind === 'set-users'
          ? importCredentials(image, command.added, command.removed)
          : importOverrides(image, command.users);
      if (typeof result === 'string') throw new MirrorError(ErrorCode.UNACCEPTABLE_CREDENTIAL, result);
      return result;
    }
    case 'close':
      return closeTopics(image, requireFollowing(image, name), command);
    case 'release':
      return [releaseTopics(image, requireMirror(image, name), new Set(command.topics))];
    default:
      return assert.fail(`unknown command ${String(command satisfies never)}`);
  }
}

function requireMirror(image: MetadataImage, name: string): Mirror {
  const mirror = image.mirrors.get(name);
  if (mirror === undefined)
    throw new MirrorError(ErrorCode.RESOURCE_NOT_FOUND, `There is no mirror ${name}.`);
  return mirror;
}

function requireFollowing(image: MetadataImage, name: string): Mirror {
  const mirror = requireMirror(image, name);
  if (mirror.state === 'following') return mirror;
  throw new MirrorError(ErrorCode.INVALID_REQUEST, `The mirror ${name} is already ${mirror.state}.`);
}

const setMirror = (mirror: Mirror, claims: readonly string[] = []): MetadataChange => ({
  kind: 'mirrors-changed',
  mirrors: [[mirror.name, mirror]],
  entries: claims.map((key) => [key, mirror.name]),
});

const listTopics = (image: MetadataImage, name: string): [string, MirroredTopic][] =>
  [...image.mirroredTopics].filter(([, { mirror }]) => mirror === name);

const releaseEntries = (image: MetadataImage, name: string): (readonly [string, null])[] =>
  [...image.mirroredEntries].filter(([, mirror]) => mirror === name).map(([key]) => [key, null]);

function deleteMirror(image: MetadataImage, { name }: Mirror): MetadataChange {
  if (listTopics(image, name).length === 0)
    return { kind: 'mirrors-changed', mirrors: [[name, null]], entries: releaseEntries(image, name) };
  throw new MirrorError(
    ErrorCode.INVALID_REQUEST,
    `The mirror ${name} still has read-only topics. End it first with "moldau mirror promote ${name}" or ` +
      `"moldau mirror failover ${name}".`,
  );
}

function stopPartition(
  image: MetadataImage,
  name: string,
  { topic, topicId, partition, stop }: Command<'stop'>,
): MetadataChange[] {
  const current = image.mirroredTopics.get(topic);
  if (current?.mirror !== name || image.topics.get(topic)!.id !== topicId) return [];
  const stopped = { ...current.stopped, [partition]: stop };
  return [{ kind: 'mirrors-changed', topics: [[topic, { ...current, stopped }]] }];
}

function closeTopics(image: MetadataImage, mirror: Mirror, { scope }: Command<'close'>): MetadataChange[] {
  const selected = 'topics' in scope ? new Set(scope.topics) : undefined;
  const closed = listTopics(image, mirror.name).filter(
    ([name, { isClosing }]) => !isClosing && selected?.has(name) !== false,
  );
  // A lost source can have had more leader changes than the mirror has seen. Its epochs must stay below ours.
  const raised = closed.flatMap(([name]) =>
    raiseEpochs(image.topics.get(name)!, (epoch) => epoch + EPOCH_MARGIN),
  );
  return [
    ...raised,
    {
      kind: 'mirrors-changed',
      mirrors: 'state' in scope ? [[mirror.name, { ...mirror, state: scope.state }]] : [],
      topics: closed.map(([name, topic]) => [name, { ...topic, isClosing: true }]),
    },
  ];
}

function releaseTopics(image: MetadataImage, mirror: Mirror, selected: ReadonlySet<string>): MetadataChange {
  const { name, state } = mirror;
  const all = listTopics(image, name);
  const released = all.flatMap(([topic, { isClosing }]) => (isClosing && selected.has(topic) ? [topic] : []));
  const isEnding = (state === 'promoting' || state === 'failing-over') && released.length === all.length;
  const next: Mirror = isEnding
    ? { ...mirror, state: FINAL_STATES[state], encryptedSource: '', releasedTopics: [] }
    : { ...mirror, releasedTopics: [...mirror.releasedTopics, ...released] };
  return {
    kind: 'mirrors-changed',
    mirrors: [[name, next]],
    topics: released.map((topic) => [topic, null]),
    entries: isEnding ? releaseEntries(image, name) : [],
  };
}
