// One subject, with tabs for a version's schema, the list of versions, a diff and the editor.
import { Anchor, Group, NativeSelect, Text } from '@mantine/core';
import { GitCompareArrows, Settings2, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { Link } from 'wouter';
import type { SchemaVersion, Subject, VersionSummary } from '../../../src/api/schemas/schema-contract.ts';
import { ActionButton } from '../../components/action.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { Page, PageTabs, Section, Stats } from '../../components/page.tsx';
import { EmptyState, Loaded } from '../../components/states.tsx';
import { path, useApi, withQuery } from '../../data/api.ts';
import { useUrlState } from '../../data/url-state.ts';
import { formatTime } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { ChangeCompatibility, DeleteSchema } from './schema-dialogs.tsx';
import { SchemaEditor } from './schema-editor.tsx';
import {
  References,
  SchemaCode,
  SchemaSections,
  SUMMARY_COLUMNS,
  VersionLink,
  versionUrl,
} from './schema-parts.tsx';
import { formatSchema, LEVELS, POLLING, SCHEMA_LIST, terms, TYPE_NAMES } from './schema-terms.ts';

const t = defineMessages({
  en: {
    versions: 'Versions',
    compare: 'Compare',
    newVersion: 'New version',
    compatibility: 'Compatibility',
    inherited: 'default',
    deleteSubject: 'Delete subject',
    delete: 'Delete',
    changes: 'Changes',
    referencedBy: 'Referenced by',
    referencedDetail: 'This version cannot be deleted while other versions refer to it.',
    more: 'Further versions are not shown.',
    from: 'From',
    to: 'To',
    sameText: 'The two versions have the same text.',
    referencesOf: (version: number) => `References of version ${version}`,
    oneVersion: 'This subject has only one version',
  },
  ko: {
    versions: '버전',
    compare: '비교',
    newVersion: '새 버전',
    compatibility: '호환성',
    inherited: '기본값',
    deleteSubject: '서브젝트 삭제',
    delete: '삭제',
    changes: '변경 내용',
    referencedBy: '이 버전을 참조하는 버전',
    referencedDetail: '다른 버전이 참조하는 동안에는 이 버전을 삭제할 수 없습니다.',
    more: '나머지 버전은 표시하지 않습니다.',
    from: '기준',
    to: '대상',
    sameText: '두 버전의 텍스트가 같습니다.',
    referencesOf: (version) => `버전 ${version}의 참조`,
    oneVersion: '이 서브젝트에는 버전이 하나뿐입니다',
  },
});

/** A selector lists this many of the newest versions. The Versions tab links to the others. */
const MAX_OPTIONS = 1000;

interface TabProps {
  readonly subject: Subject;
}

const useVersion = ({ name }: Subject, version: string | number) =>
  useApi<SchemaVersion>(path`/subjects/${name}/versions/${version}`, {}, POLLING);

export function SubjectPage({ name, tab }: { readonly name: string; readonly tab: string }) {
  const query = useApi<Subject>(path`/subjects/${name}`);
  const loaded = query.data;
  const actions = loaded && (
    <>
      <ActionButton
        label={t.compatibility}
        icon={Settings2}
        dialog={(close) => (
          <ChangeCompatibility subject={loaded} current={loaded.compatibility} close={close} />
        )}
      />
      <ActionButton
        label={t.deleteSubject}
        icon={Trash2}
        dialog={(close) => <DeleteSchema subject={loaded} close={close} />}
      />
    </>
  );
  return (
    <Page title={name} parent={SCHEMA_LIST} description={loaded && describeLevel(loaded)} actions={actions}>
      {/* An outage of the registry must not discard the editor's draft. */}
      <Loaded
        query={loaded && query.error?.status === 424 ? ({ ...query, error: null } as typeof query) : query}
      >
        {(subject) => (
          <PageTabs
            base={path`/schemas/${name}`}
            current={tab}
            tabs={[
              { id: 'schema', label: terms.schema, content: <Version subject={subject} /> },
              { id: 'versions', label: t.versions, content: <Versions subject={subject} /> },
              { id: 'compare', label: t.compare, content: <Compare subject={subject} /> },
              { id: 'new', label: t.newVersion, content: <NewVersion subject={subject} /> },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}

function describeLevel({ compatibility: { level, policy }, hasOwnConfig }: Subject): string {
  const notes = [...(hasOwnConfig ? [] : [t.inherited]), ...(policy === 'STRICT' ? [] : [policy])];
  return `${level}${notes.length === 0 ? '' : ` (${notes.join(', ')})`} · ${LEVELS[level]}`;
}

interface VersionSelectProps extends TabProps {
  readonly label: string;
  readonly value: string;
  readonly onChange: (version: string) => void;
}

function VersionSelect({ subject, label, value, onChange }: VersionSelectProps) {
  const newest = subject.versions.slice(-MAX_OPTIONS).reverse().map(String);
  return (
    <Group gap={6} wrap="nowrap">
      <Text size="sm" fw={500} aria-hidden>
        {label}
      </Text>
      <NativeSelect
        aria-label={label}
        data={newest.includes(value) ? newest : [...newest, value]}
        value={value}
        onChange={(event) => onChange(event.currentTarget.value)}
        miw={76}
      />
    </Group>
  );
}

function Version({ subject }: TabProps) {
  const [{ version }, update] = useUrlState({ version: String(subject.versions.at(-1)) });
  return (
    <>
      <VersionSelect
        subject={subject}
        label={terms.version}
        value={version}
        onChange={(next) => update({ version: next })}
      />
      <Loaded query={useVersion(subject, version)}>
        {(stored) => (
          <>
            <Stats
              items={[
                { label: terms.version, value: stored.version },
                { label: terms.id, value: stored.id },
                { label: terms.type, value: TYPE_NAMES[stored.type] },
                {
                  label: terms.registered,
                  value: (
                    <Text fz="md" fw="inherit" pt={5}>
                      {formatTime(stored.registeredMs)}
                    </Text>
                  ),
                },
              ]}
            />
            <SchemaSections stored={stored} />
            {stored.referencedBy.length > 0 && (
              <Section title={t.referencedBy} description={t.referencedDetail}>
                {stored.referencedBy.map((usage, index) => (
                  <VersionLink key={index} {...usage} />
                ))}
                {stored.isReferencedByMore && t.more}
              </Section>
            )}
          </>
        )}
      </Loaded>
    </>
  );
}

function Versions({ subject }: TabProps) {
  const { name, versions } = subject;
  const columns: readonly Column<VersionSummary & { version: number }>[] = [
    {
      title: terms.version,
      sort: 'version',
      cell: ({ version }) => (
        <Anchor
          component={Link}
          href={versionUrl({ subject: name, version })}
          fz="inherit"
          fw={500}
          style={{ whiteSpace: 'nowrap' }}
        >
          {terms.versionNumber(version)}
        </Anchor>
      ),
    },
    ...SUMMARY_COLUMNS,
    {
      title: '',
      cell: ({ version }) => {
        const from = versions.findLast((earlier) => earlier < version);
        return (
          <Group gap="sm" justify="flex-end">
            {from !== undefined && (
              <Anchor
                component={Link}
                href={withQuery(path`/schemas/${name}/compare`, { from, to: version })}
                size="xs"
              >
                {t.changes}
              </Anchor>
            )}
            <ActionButton
              label={t.delete}
              size="compact-xs"
              dialog={(close) => <DeleteSchema subject={subject} version={version} close={close} />}
            />
          </Group>
        );
      },
    },
  ];
  return (
    <ListTable
      {...POLLING}
      label={t.versions}
      url={path`/subjects/${name}/versions`}
      columns={columns}
      rowKey={({ version }) => version}
      defaultSorting={{ sort: 'version', order: 'desc' }}
      empty={null}
    />
  );
}

function Compare({ subject }: TabProps) {
  const { versions } = subject;
  const [{ from, to }, update] = useUrlState({
    from: String(versions.at(-2) ?? versions[0]),
    to: String(versions.at(-1)),
  });
  const [fromQuery, toQuery] = [useVersion(subject, from), useVersion(subject, to)];
  if (versions.length < 2) return <EmptyState icon={GitCompareArrows} title={t.oneVersion} />;
  return (
    <>
      <Group>
        <VersionSelect
          subject={subject}
          label={t.from}
          value={from}
          onChange={(next) => update({ from: next })}
        />
        <VersionSelect subject={subject} label={t.to} value={to} onChange={(next) => update({ to: next })} />
      </Group>
      <Loaded query={fromQuery}>
        {(before) => <Loaded query={toQuery}>{(after) => <Diff before={before} after={after} />}</Loaded>}
      </Loaded>
    </>
  );
}

function Diff({ before, after }: { readonly before: SchemaVersion; readonly after: SchemaVersion }) {
  const [original, value] = [formatSchema(before), formatSchema(after)];
  const describe = ({ version, id }: SchemaVersion) => `${terms.versionNumber(version)} (ID ${id})`;
  const key = `${before.id}-${after.id}`;
  const contract = ({ dataContract }: SchemaVersion) =>
    formatSchema({ type: 'JSON', schema: dataContract ?? '{}' });
  return (
    <>
      <Section title={t.changes} description={`${describe(before)} → ${describe(after)}`}>
        {original === value ? (
          t.sameText
        ) : (
          <SchemaCode key={key} label={t.changes} type={after.type} original={original} value={value} />
        )}
      </Section>
      {JSON.stringify(before.references) !== JSON.stringify(after.references) &&
        [before, after].map(({ version, references }) => (
          <References key={version} title={t.referencesOf(version)} references={references} />
        ))}
      {before.dataContract !== after.dataContract && (
        <Section title={terms.contract}>
          <SchemaCode
            key={key}
            label={terms.contract}
            type="JSON"
            original={contract(before)}
            value={contract(after)}
          />
        </Section>
      )}
    </>
  );
}

function NewVersion({ subject }: TabProps) {
  // The draft must survive a failed poll, and a version that another user registers in the meantime.
  const [latest] = useState(subject.versions.at(-1)!);
  const query = useApi<SchemaVersion>(
    path`/subjects/${subject.name}/versions/${latest}`,
    {},
    { interval: false },
  );
  if (query.data === undefined) return <Loaded query={query}>{() => null}</Loaded>;
  return <SchemaEditor subject={subject.name} initial={query.data} />;
}
