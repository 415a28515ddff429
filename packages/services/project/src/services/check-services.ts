// Finds the services that could not work, or whose derived permissions would reach further than they say.

import { CONTROL_TOPICS } from '@moldau/protocol';
import { scheduleTopicOf } from '@moldau/protocol/records/schedule';
import { topicPrefixOf } from '../file/captured-topics.ts';
import type { Problem, Project } from '../file/project.ts';
import {
  applicationsOf,
  consumersOf,
  covers,
  declaredTopics,
  deriveAccess,
  type Grant,
  listedTopics,
  type Service,
} from './derive-access.ts';
import { quoteEnvValue } from './service-files.ts';

const STREAM_TOPIC = /^(?:.+-changelog|.+-repartition|streams\.internal)$/;

/** Needs no cluster. */
export function* checkServices(project: Project): Iterable<Problem> {
  const { services, queues } = project;
  const facts = { isMoldau: true, topics: [] };
  const grants = new Map(services.map((each) => [each.name, deriveAccess(each, project, facts).grants]));
  const connectorTopics = project.connectors
    .flatMap((source) => topicPrefixOf(source) ?? [])
    .map((prefix) => `${prefix}.*`);
  const topics = [...declaredTopics(project), ...services.flatMap(listedTopics), ...connectorTopics];
  const groupUses = new Map(queues.map(({ name }) => [name, `the queue ${name}`]));
  for (const service of services) {
    const { name, password } = service;
    const path = ['services', name];
    if (name === 'ANONYMOUS') yield { path, message: 'is the name of every client that has not logged in' };
    if (password === '') yield { path: [...path, 'password'], message: 'must not be empty' };
    else if (password !== undefined && quoteEnvValue(password) === undefined)
      yield { path: [...path, 'password'], message: 'has characters that an env file cannot hold' };
    for (const intent of ['works', 'repeats', 'manages'] as const)
      for (const [index, queue] of (service[intent] ?? []).entries())
        if (!queues.some((each) => each.name === queue && each.absent !== true))
          yield { path: [...path, intent, index], message: `${queue} is not a queue. Add it to "queues"` };
    yield* checkControlTopics(service);
    yield* claimGroups(service, groupUses);
    yield* checkPrefixes(service, topics, grants);
  }
}

/**
 * Reports the prefixes that were derived for the service and that cover something else.
 *
 * @param grants those of any services, by name
 */
export function* checkPrefixes(
  service: Service,
  topics: readonly string[],
  grants: ReadonlyMap<string, readonly Grant[]>,
): Iterable<Problem> {
  const findId = (prefix: string): string | undefined => {
    const own = `write transactional-id ${prefix}`;
    const [other] =
      [...grants].find(
        ([name, all]) => name !== service.name && all.some((each) => covers(own, each) || covers(each, own)),
      ) ?? [];
    return other && `transactional ids of the service ${other}`;
  };
  for (const { id } of applicationsOf(service)) {
    const topic = topics.find(
      (each) => covers(`${id}.*`, each) && !STREAM_TOPIC.test(each.slice(id.length + 1)),
    );
    const covered = topic === undefined ? findId(`${id}.*`) : `the topic ${topic}`;
    if (covered !== undefined)
      yield {
        path: ['services', service.name, 'processes'],
        message: `the application would own ${id}.*, which includes ${covered}. Give it another "id"`,
      };
  }
  const covered = service.transactions === true ? findId(`${service.name}.*`) : undefined;
  if (covered !== undefined)
    yield {
      path: ['services', service.name, 'transactions'],
      message: `${service.name}.* includes ${covered}. List other transactional ids`,
    };
}

/** These topics hold passwords and create connectors, so a service gets one only by its full name. */
function* checkControlTopics(service: Service): Iterable<Problem> {
  const topics = [...CONTROL_TOPICS, ...CONTROL_TOPICS.map(scheduleTopicOf)];
  for (const pattern of [...listedTopics(service), ...applicationsOf(service).map(({ id }) => `${id}.*`)]) {
    const topic = topics.find((each) => each !== pattern && covers(pattern, each));
    if (topic !== undefined)
      yield {
        path: ['services', service.name],
        message: `${pattern} includes the internal topic ${topic}. Use a longer prefix`,
      };
  }
}

/** Several services can consume in one group, but a group has only one kind of member. */
function* claimGroups(service: Service, uses: Map<string, string>): Iterable<Problem> {
  const claims = [
    ...[...new Set(consumersOf(service).map(({ group }) => group))].map(
      (group) => [group, 'a consumer', 'consumes', 'group'] as const,
    ),
    ...applicationsOf(service).map(({ id }) => [id, 'a stream application', 'processes', 'id'] as const),
  ];
  for (const [group, use, intent, field] of claims) {
    const first = uses.get(group) ?? use;
    uses.set(group, first);
    if (first !== use)
      yield {
        path: ['services', service.name, intent],
        message: `${first} already has the group ${group}. Set another "${field}"`,
      };
  }
}
