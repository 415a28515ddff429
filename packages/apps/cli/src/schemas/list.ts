// `moldau schemas list` and `moldau schemas versions`.

import type { SchemaVersion } from '@moldau/schemas/client/registry-client';
import type { Command } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { formatTimestamp } from '../output/format.ts';
import { globToRegExp, isPattern } from '../topics/topic-arguments.ts';
import { registryCommand } from './registry-command.ts';
import { unless } from './schema-arguments.ts';
import { formatReference, visibleText } from './schema-text.ts';

const CONCURRENT_REQUESTS = 8;

type VersionSummary = Omit<SchemaVersion, 'schema'>;

export function addSchemasList(parent: Command): void {
  registryCommand(parent, 'list [pattern]')
    .description(
      'List all subjects with their latest version, or those whose name matches a pattern (orders-*) or ' +
        'contains the given text.',
    )
    .option('--deleted', 'include soft-deleted subjects')
    .option('-q, --quiet', 'print names only, which takes one request instead of one per subject')
    .action(
      commandAction<{ deleted?: boolean; quiet?: boolean }>(
        async (context, { deleted, quiet }, pattern: string | undefined) => {
          const { output } = context;
          const registry = await context.registry();
          const matcher = globToRegExp(isPattern(pattern ?? '') ? pattern! : `*${pattern ?? ''}*`);
          const all = await registry.listSubjects({ deleted });
          const subjects = all.filter((name) => pattern === undefined || matcher.test(name)).sort();
          if (quiet === true) {
            const tables = subjects.length === 0 ? [] : [visibleText(subjects.join('\n'), output.terminal)];
            return output.show({ data: subjects, tables });
          }
          const live = new Set(deleted === true ? await registry.listSubjects() : all);
          // Not every registry has GET /schemas, and Confluent's truncates its response.
          const latest = await fetchSummaries(subjects, async (subject) => {
            if (live.has(subject)) return registry.getVersion(subject);
            const version = (await registry.listVersions(subject, { deleted })).at(-1);
            return { ...(await registry.getVersion(subject, version, { deleted })), deleted: true };
          });
          await output.show({
            data: latest,
            tables: [
              {
                columns: [
                  { head: 'subject', shrinkTo: 20 },
                  'type',
                  'version',
                  'id',
                  ...(deleted ? ['deleted'] : []),
                ],
                rows: latest.map((each) => [
                  each.subject,
                  each.schemaType,
                  each.version,
                  each.id,
                  ...(deleted ? [each.deleted === true] : []),
                ]),
                empty:
                  pattern === undefined
                    ? 'There are no subjects yet. Add one with "moldau schemas register".'
                    : `No subject matches ${pattern}.`,
              },
            ],
          });
        },
      ),
    );
}

export function addSchemasVersions(parent: Command): void {
  registryCommand(parent, 'versions <subject>')
    .description('List the versions of a subject.')
    .option('--deleted', 'include soft-deleted versions')
    .action(
      commandAction<{ deleted?: boolean }>(async (context, { deleted }, subject: string) => {
        const registry = await context.registry();
        const numbers = await registry.listVersions(subject, { deleted });
        const live = new Set(deleted ? await unless(registry.listVersions(subject), 'NOT_FOUND') : numbers);
        const versions = await fetchSummaries(numbers, async (version) => ({
          ...(await registry.getVersion(subject, version, { deleted })),
          deleted: !live.has(version),
        }));
        await context.output.show({
          data: versions,
          tables: [
            {
              columns: ['version', 'id', 'type', 'registered', ...(deleted ? ['deleted'] : []), 'references'],
              rows: versions.map((each) => [
                each.version,
                each.id,
                each.schemaType,
                typeof each.ts === 'number' ? formatTimestamp(each.ts) : undefined,
                ...(deleted ? [each.deleted] : []),
                each.references.map(formatReference).join(', ') || undefined,
              ]),
            },
          ],
        });
      }),
    );
}

/** Fetches a version for each item, in order. Omits those that were deleted in the meantime. */
async function fetchSummaries<Item>(
  items: readonly Item[],
  fetchVersion: (item: Item) => Promise<SchemaVersion>,
): Promise<VersionSummary[]> {
  const summaries: VersionSummary[] = [];
  for (let start = 0; start < items.length; start += CONCURRENT_REQUESTS) {
    const requests = items.slice(start, start + CONCURRENT_REQUESTS).map(fetchVersion);
    for (const found of await Promise.all(requests.map((request) => unless(request, 'NOT_FOUND')))) {
      if (found === undefined) continue;
      const { schema: _text, ...summary } = found;
      summaries.push(summary);
    }
  }
  return summaries;
}
