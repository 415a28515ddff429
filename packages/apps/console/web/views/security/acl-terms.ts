// The names of the parts of an ACL, on the page and on the command line.
import type { Acl } from '../../../src/api/security/security-contract.ts';
import { defineMessages } from '../../i18n/locale.ts';

export type ResourceType = Acl['resourceType'];

export const CLUSTER_NAME = 'kafka-cluster';

export const RESOURCE_LABELS = defineMessages<Record<ResourceType, string>>({
  en: {
    topic: 'Topic',
    group: 'Group',
    'transactional-id': 'Transactional ID',
    cluster: 'Cluster',
    'delegation-token': 'Delegation token',
    user: 'Token owner',
  },
  ko: {
    topic: '토픽',
    group: '그룹',
    'transactional-id': '트랜잭션 ID',
    cluster: '클러스터',
    'delegation-token': '위임 토큰',
    user: '토큰 소유자',
  },
});

export const RESOURCE_OPTIONS = Object.entries(RESOURCE_LABELS).map(([value, label]) => ({ value, label }));

/** Adds the `User:` type to a bare name, as the CLI does. */
export const toPrincipal = (text: string): string => (text.includes(':') ? text : `User:${text}`);

/** Returns the CLI options that select a resource. */
export function resourceFlags(type: ResourceType, name: string): string[] {
  return type === 'cluster' ? ['--cluster'] : [type === 'user' ? '--resource-user' : `--${type}`, name];
}

/** Returns the resource's name as the CLI prints it, with `*` after a prefix. */
export const formatPattern = ({ resourceName, pattern }: Acl): string =>
  pattern === 'prefixed' ? `${resourceName}*` : resourceName;
