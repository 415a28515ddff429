// The components that several schema views share.
import { Anchor, Badge, Button, Code, Paper, Stack } from '@mantine/core';
import { useClipboard } from '@mantine/hooks';
import { Braces, Check, Copy } from 'lucide-react';
import { type ComponentProps, lazy, Suspense } from 'react';
import { Link } from 'wouter';
import type {
  Reference,
  StoredSchema,
  Usage,
  VersionSummary,
} from '../../../src/api/schemas/schema-contract.ts';
import { CodeBlock } from '../../components/code-block.tsx';
import { type Column, DataTable } from '../../components/data-table.tsx';
import { SubjectLink } from '../../components/links.tsx';
import { Section } from '../../components/page.tsx';
import { EmptyState, LoadingState } from '../../components/states.tsx';
import { path, withQuery } from '../../data/api.ts';
import { formatTime } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { indentJson } from '../messages/payload-text.ts';
import { formatSchema, terms, TYPE_NAMES } from './schema-terms.ts';

const LazyCode = lazy(() => import('./schema-code.tsx'));

const t = defineMessages({
  en: {
    copy: 'Copy',
    latest: 'latest',
    noRegistry: 'No schema registry',
    noRegistryDetail:
      'The console of "moldau serve" uses the built-in registry unless that is turned off. For any other registry, pass its URL.',
  },
  ko: {
    copy: '복사',
    latest: '최신',
    noRegistry: '스키마 레지스트리가 없습니다',
    noRegistryDetail:
      '"moldau serve"의 콘솔은 내장 레지스트리가 켜져 있으면 그것을 사용합니다. 다른 레지스트리를 쓰려면 URL을 지정하세요.',
  },
});

export const NOT_CONFIGURED = 'SCHEMA_REGISTRY_NOT_CONFIGURED';

export function NoRegistry() {
  return (
    <Paper>
      <EmptyState icon={Braces} title={t.noRegistry} description={t.noRegistryDetail}>
        <Stack ta="left" w="100%" maw={560}>
          <CodeBlock code="moldau console --schema-registry-url http://127.0.0.1:8081" />
        </Stack>
      </EmptyState>
    </Paper>
  );
}

export function SchemaCode(props: ComponentProps<typeof LazyCode>) {
  return (
    <Suspense fallback={<LoadingState />}>
      <LazyCode {...props} />
    </Suspense>
  );
}

export const versionUrl = ({ subject, version }: Usage): string =>
  withQuery(path`/schemas/${subject}`, { version: version === -1 ? undefined : version });

export function VersionLink(usage: Usage) {
  return (
    <Anchor component={Link} href={versionUrl(usage)} fz="inherit" fw={500} className="name">
      {usage.subject}@{usage.version === -1 ? t.latest : usage.version}
    </Anchor>
  );
}

/** The columns that follow the subject or the version. */
export const SUMMARY_COLUMNS: readonly Column<VersionSummary>[] = [
  {
    title: terms.type,
    cell: ({ type }) => (type === null ? '–' : <Badge color="gray">{TYPE_NAMES[type]}</Badge>),
  },
  { title: terms.id, numeric: true, secondary: true, cell: ({ id }) => id ?? '–' },
  {
    title: terms.registered,
    numeric: true,
    secondary: true,
    cell: ({ registeredMs }) => formatTime(registeredMs),
  },
];

export const SUBJECT_COLUMNS: readonly Column<VersionSummary>[] = [
  { title: terms.subject, sort: 'name', cell: ({ name }) => <SubjectLink name={name} /> },
  SUMMARY_COLUMNS[0]!,
  { title: terms.version, numeric: true, cell: ({ version }) => version ?? '–' },
  ...SUMMARY_COLUMNS.slice(1),
];

const REFERENCE_COLUMNS: readonly Column<Reference>[] = [
  { title: terms.referenceName, cell: ({ name }) => <Code className="name">{name}</Code> },
  {
    title: terms.version,
    cell: ({ subject, version }) => <VersionLink subject={subject} version={version} />,
  },
];

export function References({
  title,
  references,
}: {
  readonly title: string;
  readonly references: readonly Reference[];
}) {
  if (references.length === 0) return null;
  return (
    <Section title={title} flush>
      <DataTable label={title} columns={REFERENCE_COLUMNS} rows={references} rowKey={(_, index) => index} />
    </Section>
  );
}

/** The text of a schema, its references and its metadata. */
export function SchemaSections({ stored }: { readonly stored: StoredSchema }) {
  const { copy, copied } = useClipboard();
  const text = formatSchema(stored);
  const Icon = copied ? Check : Copy;
  return (
    <>
      <Section
        title={terms.schema}
        description={stored.guid && <span className="name">GUID {stored.guid}</span>}
        actions={
          <Button variant="default" size="xs" leftSection={<Icon size={14} />} onClick={() => copy(text)}>
            {t.copy}
          </Button>
        }
      >
        <SchemaCode label={terms.schema} type={stored.type} value={text} />
      </Section>
      <References title={terms.references} references={stored.references} />
      {stored.dataContract !== null && (
        <Section title={terms.contract}>
          <SchemaCode label={terms.contract} type="JSON" value={indentJson(stored.dataContract)} />
        </Section>
      )}
    </>
  );
}
