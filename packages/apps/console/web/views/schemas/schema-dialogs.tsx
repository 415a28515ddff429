// The dialogs that register a schema, change a compatibility level, and delete a subject or a version.
import { Checkbox, NativeSelect, Text } from '@mantine/core';
import { useState } from 'react';
import { useLocation } from 'wouter';
import type {
  Compatibility,
  NewSchema,
  Registered,
  Subject,
} from '../../../src/api/schemas/schema-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionDialog } from '../../components/action.tsx';
import { path, request, withQuery } from '../../data/api.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { LEVELS, terms } from './schema-terms.ts';

const t = defineMessages({
  en: {
    register: 'Register',
    registerDetail: (subject: string) =>
      `The schema becomes the latest version of ${subject}. Producers that use the latest version start to write with it.`,
    registered: (subject: string, id: number) => `Registered in ${subject} with ID ${id}`,
    levelOf: (subject: string) => `Compatibility of ${subject}`,
    defaultLevel: 'Default compatibility',
    defaultDetail: 'This applies to every subject that has no level of its own.',
    level: 'Level',
    inherit: 'Use the default',
    inheritDetail: "This removes the subject's whole config, including settings such as normalize and alias.",
    policy: 'Policy',
    LOSSLESS: 'Also rejects changes that can alter values, such as int32 to uint32.',
    STRICT: "Applies the default rules of Confluent's registry.",
    LENIENT: 'Also lets a JSON Schema add and remove optional properties.',
    save: 'Save',
    saved: 'The compatibility level was changed',
    deleteTitle: (name: string) => `Delete ${name}`,
    delete: 'Delete',
    deleted: (name: string) => `${name} was deleted`,
    softWarning:
      'Producers can no longer look up a deleted version, and topics with validation reject it. Existing records can still be decoded.',
    permanentWarning:
      'Records that use a deleted schema may never be decodable again. This cannot be undone.',
    permanent: 'Delete permanently',
  },
  ko: {
    register: '등록',
    registerDetail: (subject) =>
      `이 스키마가 ${subject}의 최신 버전이 됩니다. 최신 버전을 사용하는 프로듀서는 이 스키마로 쓰기 시작합니다.`,
    registered: (subject, id) => `${subject}에 ID ${id}(으)로 등록했습니다`,
    levelOf: (subject) => `${subject}의 호환성`,
    defaultLevel: '기본 호환성',
    defaultDetail: '자체 수준이 없는 모든 서브젝트에 적용됩니다.',
    level: '수준',
    inherit: '기본값 사용',
    inheritDetail: 'normalize, alias 등을 포함해 서브젝트의 설정을 모두 제거합니다.',
    policy: '정책',
    LOSSLESS: 'int32에서 uint32로의 변경처럼 값을 바꿀 수 있는 변경도 거부합니다.',
    STRICT: 'Confluent 레지스트리의 기본 규칙을 적용합니다.',
    LENIENT: 'JSON Schema의 선택 속성 추가와 제거도 허용합니다.',
    save: '저장',
    saved: '호환성 수준을 변경했습니다',
    deleteTitle: (name) => `${name} 삭제`,
    delete: '삭제',
    deleted: (name) => `${name}을(를) 삭제했습니다`,
    softWarning:
      '프로듀서는 삭제된 버전을 조회할 수 없고, 검증이 켜진 토픽은 그 버전을 거부합니다. 기존 레코드는 계속 디코딩할 수 있습니다.',
    permanentWarning: '삭제된 스키마를 쓰는 레코드를 다시는 디코딩하지 못할 수 있습니다. 되돌릴 수 없습니다.',
    permanent: '영구 삭제',
  },
});

const FILE_NAMES = { AVRO: 'schema.avsc', PROTOBUF: 'schema.proto', JSON: 'schema.json' };

interface DialogProps {
  readonly close: () => void;
}

export function RegisterSchema({
  subject,
  draft,
  close,
}: DialogProps & { readonly subject: string; readonly draft: NewSchema }) {
  const [, navigate] = useLocation();
  return (
    <ActionDialog
      title={terms.register}
      submit={t.register}
      cli={moldauCommand(
        'schemas',
        'register',
        operands(subject, FILE_NAMES[draft.type]),
        draft.references.map((each) => ['--reference', `${each.name}=${each.subject}@${each.version}`]),
      )}
      run={() => request<Registered>('POST', path`/subjects/${subject}/versions`, draft)}
      done={({ id }) => t.registered(subject, id)}
      onDone={() => navigate(path`/schemas/${subject}`)}
      close={close}
    >
      <Text size="sm" className="name">
        {t.registerDetail(subject)}
      </Text>
    </ActionDialog>
  );
}

interface CompatibilityProps extends DialogProps {
  /** Without it, the dialog changes the registry's default. */
  readonly subject?: Subject;
  readonly current: Compatibility;
}

export function ChangeCompatibility({ subject, current, close }: CompatibilityProps) {
  const [level, setLevel] = useState<Compatibility['level'] | ''>(current.level);
  const [chosenPolicy, setPolicy] = useState(current.policy);
  // Other registries may not know the policy, so it is sent only if it has changed.
  const policy = chosenPolicy === current.policy ? undefined : chosenPolicy;
  const url = subject === undefined ? '/compatibility' : path`/subjects/${subject.name}/compatibility`;
  return (
    <ActionDialog
      title={subject === undefined ? t.defaultLevel : t.levelOf(subject.name)}
      submit={t.save}
      warning={subject === undefined && t.defaultDetail}
      cli={moldauCommand(
        'schemas',
        'compatibility',
        operands(subject?.name),
        level === '' ? '--reset' : ['--set', level, policy && ['--policy', policy]],
      )}
      run={() => (level === '' ? request('DELETE', url) : request('PUT', url, { level, policy }))}
      done={t.saved}
      close={close}
    >
      <NativeSelect
        label={t.level}
        description={level === '' ? t.inheritDetail : LEVELS[level]}
        inputWrapperOrder={['label', 'input', 'description']}
        data={[...Object.keys(LEVELS), ...(subject?.hasOwnConfig ? [{ value: '', label: t.inherit }] : [])]}
        value={level}
        onChange={(event) => setLevel(event.currentTarget.value as typeof level)}
        data-autofocus
      />
      {level !== '' && (
        <NativeSelect
          label={t.policy}
          description={t[chosenPolicy]}
          inputWrapperOrder={['label', 'input', 'description']}
          data={['LOSSLESS', 'STRICT', 'LENIENT']}
          value={chosenPolicy}
          onChange={(event) => setPolicy(event.currentTarget.value as typeof chosenPolicy)}
        />
      )}
    </ActionDialog>
  );
}

/** Deletes one version, or without `version` the whole subject. */
export function DeleteSchema({
  subject,
  version,
  close,
}: DialogProps & { readonly subject: Subject; readonly version?: number }) {
  const [, navigate] = useLocation();
  const [permanent, setPermanent] = useState(false);
  const { name, versions } = subject;
  const target = version === undefined ? name : `${name}@${version}`;
  const url = version === undefined ? path`/subjects/${name}` : path`/subjects/${name}/versions/${version}`;
  return (
    <ActionDialog
      title={t.deleteTitle(target)}
      submit={t.delete}
      warning={permanent ? t.permanentWarning : t.softWarning}
      confirmName={name}
      cli={moldauCommand('schemas', 'delete', operands(target), permanent && '--permanent')}
      run={() => request('DELETE', withQuery(url, { permanent }))}
      done={t.deleted(target)}
      onDone={() => (version === undefined || versions.length === 1) && navigate('/schemas')}
      close={close}
    >
      <Checkbox
        label={t.permanent}
        checked={permanent}
        onChange={(event) => setPermanent(event.currentTarget.checked)}
      />
    </ActionDialog>
  );
}
