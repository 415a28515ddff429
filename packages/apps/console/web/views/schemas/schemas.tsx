// The schemas section.
//
//   /schemas              the subjects
//   /schemas?new=NAME     the editor for the first version of a subject
//   /schemas?id=N         the schema with an ID. It redirects to the version if there is only one.
//   /schemas/NAME/TAB     one subject
import { Button, Paper, Stack, TextInput } from '@mantine/core';
import { Braces, Plus, Settings2 } from 'lucide-react';
import { useState } from 'react';
import { Link, Redirect, useSearchParams } from 'wouter';
import type { Compatibility, SchemaWithUsages } from '../../../src/api/schemas/schema-contract.ts';
import { ActionButton } from '../../components/action.tsx';
import { CodeBlock } from '../../components/code-block.tsx';
import { ListTable } from '../../components/data-table.tsx';
import { Page, Section } from '../../components/page.tsx';
import { EmptyState, Loaded } from '../../components/states.tsx';
import { path, useApi, useErrorCode } from '../../data/api.ts';
import { usePathSegments } from '../../data/url-state.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { ChangeCompatibility } from './schema-dialogs.tsx';
import { SchemaEditor } from './schema-editor.tsx';
import {
  NoRegistry,
  NOT_CONFIGURED,
  SchemaSections,
  SUBJECT_COLUMNS,
  VersionLink,
  versionUrl,
} from './schema-parts.tsx';
import { POLLING, SCHEMA_LIST, terms } from './schema-terms.ts';
import { SubjectPage } from './subject.tsx';

const t = defineMessages({
  en: {
    description: 'A subject holds the versions of a schema, and rejects changes that would break consumers.',
    defaultLevel: (level: string) => `Default: ${level}`,
    empty: 'No schemas yet',
    emptyDetail:
      "Serializers register their schemas when they first produce. You can also register one here or with the CLI. The subject for a topic's values is named TOPIC-value.",
    subjectHelp: "For a topic's values, use TOPIC-value. For its keys, use TOPIC-key.",
    schemaId: (id: string) => `Schema ${id}`,
    usedBy: 'Registered as',
    unused: 'Every version with this schema is deleted. Records that use it can still be decoded.',
  },
  ko: {
    description: '서브젝트는 스키마의 버전들을 보관하고, 컨슈머가 읽지 못하게 되는 변경을 거부합니다.',
    defaultLevel: (level) => `기본값: ${level}`,
    empty: '아직 스키마가 없습니다',
    emptyDetail:
      '직렬화기는 처음 레코드를 보낼 때 스키마를 등록합니다. 여기서나 CLI로도 등록할 수 있습니다. 토픽 값의 서브젝트 이름은 TOPIC-value입니다.',
    subjectHelp: '토픽의 값에는 TOPIC-value, 키에는 TOPIC-key를 사용하세요.',
    schemaId: (id) => `스키마 ${id}`,
    usedBy: '등록된 버전',
    unused:
      '이 스키마를 가진 버전이 모두 삭제되었습니다. 이 스키마를 쓰는 레코드는 계속 디코딩할 수 있습니다.',
  },
});

export default function Schemas() {
  const [, name = '', tab = ''] = usePathSegments();
  const [query] = useSearchParams();
  const [id, newName] = [query.get('id'), query.get('new')];
  if (name !== '') return <SubjectPage key={name} name={name} tab={tab} />;
  if (id !== null) return <SchemaById id={id} />;
  return newName === null ? <SubjectList /> : <NewSubject initialName={newName} />;
}

function SubjectList() {
  const query = useApi<Compatibility>('/compatibility', {}, POLLING);
  const hasRegistry = useErrorCode(query) !== NOT_CONFIGURED;
  const current = query.data;
  const actions = current && (
    <>
      <ActionButton
        label={t.defaultLevel(current.level)}
        icon={Settings2}
        dialog={(close) => <ChangeCompatibility current={current} close={close} />}
      />
      <Button component={Link} href="/schemas?new=" leftSection={<Plus size={15} />}>
        {terms.register}
      </Button>
    </>
  );
  return (
    <Page title={terms.schemas} description={t.description} actions={actions}>
      {hasRegistry ? (
        <ListTable
          {...POLLING}
          label={terms.schemas}
          url="/subjects"
          columns={SUBJECT_COLUMNS}
          rowKey={({ name }) => name}
          empty={
            <EmptyState icon={Braces} title={t.empty} description={t.emptyDetail}>
              <Stack ta="left" w="100%" maw={520}>
                <CodeBlock code="moldau schemas register orders-value order.avsc" />
              </Stack>
            </EmptyState>
          }
        />
      ) : (
        <NoRegistry />
      )}
    </Page>
  );
}

function NewSubject({ initialName }: { readonly initialName: string }) {
  const [name, setName] = useState(initialName);
  return (
    <Page title={terms.register} parent={SCHEMA_LIST}>
      <Paper p="md">
        <TextInput
          label={terms.subject}
          description={t.subjectHelp}
          placeholder="orders-value"
          value={name}
          onChange={(event) => setName(event.currentTarget.value)}
          maw={520}
        />
      </Paper>
      <SchemaEditor subject={name.trim()} />
    </Page>
  );
}

function SchemaById({ id }: { readonly id: string }) {
  const query = useApi<SchemaWithUsages>(path`/schemas/${id}`, {}, POLLING);
  const [only, second] = query.data?.usages ?? [];
  if (only !== undefined && second === undefined) return <Redirect to={versionUrl(only)} replace />;
  return (
    <Page title={t.schemaId(id)} parent={SCHEMA_LIST}>
      <Loaded query={query}>
        {(stored) => (
          <>
            <Section title={t.usedBy}>
              {stored.usages.length === 0 && t.unused}
              {stored.usages.map((usage, index) => (
                <VersionLink key={index} {...usage} />
              ))}
            </Section>
            <SchemaSections stored={stored} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
