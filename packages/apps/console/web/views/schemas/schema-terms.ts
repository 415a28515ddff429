// The names and explanations that several schema views share.
import type { Compatibility, SchemaType } from '../../../src/api/schemas/schema-contract.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { indentJson } from '../messages/payload-text.ts';

export const TYPE_NAMES: Readonly<Record<SchemaType, string>> = {
  AVRO: 'Avro',
  PROTOBUF: 'Protobuf',
  JSON: 'JSON Schema',
};

export const LEVELS = defineMessages<Record<Compatibility['level'], string>>({
  en: {
    BACKWARD: 'A new version must read data of the previous version. Upgrade consumers first.',
    BACKWARD_TRANSITIVE: 'A new version must read data of all earlier versions. Upgrade consumers first.',
    FORWARD: 'The previous version must read data of a new version. Upgrade producers first.',
    FORWARD_TRANSITIVE: 'All earlier versions must read data of a new version. Upgrade producers first.',
    FULL: "A new version and the previous version must read each other's data.",
    FULL_TRANSITIVE: "A new version and all earlier versions must read each other's data.",
    NONE: 'Any change is accepted, even one that breaks consumers.',
  },
  ko: {
    BACKWARD: '새 버전은 직전 버전의 데이터를 읽을 수 있어야 합니다. 컨슈머를 먼저 업그레이드하세요.',
    BACKWARD_TRANSITIVE:
      '새 버전은 모든 이전 버전의 데이터를 읽을 수 있어야 합니다. 컨슈머를 먼저 업그레이드하세요.',
    FORWARD: '직전 버전이 새 버전의 데이터를 읽을 수 있어야 합니다. 프로듀서를 먼저 업그레이드하세요.',
    FORWARD_TRANSITIVE:
      '모든 이전 버전이 새 버전의 데이터를 읽을 수 있어야 합니다. 프로듀서를 먼저 업그레이드하세요.',
    FULL: '새 버전과 직전 버전이 서로의 데이터를 읽을 수 있어야 합니다.',
    FULL_TRANSITIVE: '새 버전과 모든 이전 버전이 서로의 데이터를 읽을 수 있어야 합니다.',
    NONE: '컨슈머가 읽지 못하게 되는 변경도 모두 허용합니다.',
  },
});

export const terms = defineMessages({
  en: {
    schemas: 'Schemas',
    schema: 'Schema',
    subject: 'Subject',
    version: 'Version',
    id: 'Schema ID',
    type: 'Type',
    registered: 'Registered',
    references: 'References',
    referenceName: 'Name in the schema',
    contract: 'Metadata and rules',
    register: 'Register schema',
    versionNumber: (version: number) => `Version ${version}`,
  },
  ko: {
    schemas: '스키마',
    schema: '스키마',
    subject: '서브젝트',
    version: '버전',
    id: '스키마 ID',
    type: '형식',
    registered: '등록 시각',
    references: '참조',
    referenceName: '스키마 안에서의 이름',
    contract: '메타데이터와 규칙',
    register: '스키마 등록',
    versionNumber: (version) => `버전 ${version}`,
  },
});

export const SCHEMA_LIST = { title: terms.schemas, href: '/schemas' };

/** Each row of a list costs a request to the registry, and schemas change rarely. */
export const POLLING = { interval: 30_000 };

/** A registry stores Avro and JSON Schema on one line. */
export const formatSchema = ({
  type,
  schema,
}: {
  readonly type: SchemaType;
  readonly schema: string;
}): string => (type === 'PROTOBUF' ? schema.trimEnd() : indentJson(schema));
