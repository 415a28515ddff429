// The controls that select records: where to start, which partitions, the key, filters and the format.
import {
  ActionIcon,
  Button,
  Checkbox,
  Code,
  Group,
  Modal,
  NativeSelect,
  Pill,
  Popover,
  SegmentedControl,
  Stack,
  Text,
  TextInput,
  type TextInputProps,
} from '@mantine/core';
import { CircleHelp, Search } from 'lucide-react';
import { Fragment, lazy, Suspense, useEffect, useState } from 'react';
import { LoadingState } from '../../components/states.tsx';
import { defineMessages } from '../../i18n/locale.ts';
import { packSchema, unpackSchema } from './payload-text.ts';
import { FORMAT_NAMES, formatTimestamp } from './record-table.tsx';
import { conditionsOf, type Selection, toCondition, type UpdateSelection } from './selection.ts';

const CodeEditor = lazy(() => import('../../components/code-editor.tsx'));

const t = defineMessages({
  en: {
    start: 'Start',
    starts: { latest: 'Newest', earliest: 'Oldest', time: 'From a time', offset: 'From an offset' },
    time: 'Local time',
    offset: 'Offset',
    partitions: 'Partitions',
    allPartitions: 'All, or 0,3',
    key: 'Key',
    anyKey: 'Any key',
    keyPartition: "Only the key's partition (faster; assumes Java's default partitioner)",
    limit: 'Show',
    format: 'Value format',
    formats: { auto: 'Automatic', text: 'Text', hex: 'Hex' },
    editSchema: 'Edit schema',
    uncommitted: 'Include uncommitted',
    filter: 'Filter',
    filterHint: 'Search for text, or add a filter such as json.total>100, and press Enter',
    remove: (condition: string) => `Remove the filter ${condition}`,
    help: 'Filter syntax',
    helpText:
      'A message must match all filters. The operators are = != > >= < <=, and ~ !~ for RE2 expressions.',
    examples: [
      'The key or the value contains this text',
      'A JSON field',
      'A nested field',
      'A header',
      'The header exists',
      'The key starts with this',
      'The error of a dead letter',
    ],
    schemaTitle: 'Decode values with a schema',
    schema: 'Schema',
    schemaHelp:
      "Paste an Avro schema or a .proto file. It becomes part of this page's URL. With a schema registry, the automatic format needs no schema.",
    messageType: 'Message type',
    firstMessage: 'The first message of the file',
    tooLong:
      'The schema is too long for a URL. Remove its comments and unused types, or use a schema registry.',
    apply: 'Apply',
    close: 'Close',
  },
  ko: {
    start: '시작 위치',
    starts: { latest: '최신순', earliest: '오래된 순', time: '특정 시각부터', offset: '특정 오프셋부터' },
    time: '현지 시각',
    offset: '오프셋',
    partitions: '파티션',
    allPartitions: '전체 또는 0,3',
    key: '키',
    anyKey: '모든 키',
    keyPartition: '키가 속한 파티션만 검색 (더 빠름, Java 기본 파티셔너 기준)',
    limit: '개수',
    format: '값 형식',
    formats: { auto: '자동', text: '텍스트', hex: '16진수' },
    editSchema: '스키마 편집',
    uncommitted: '커밋되지 않은 메시지 포함',
    filter: '필터',
    filterHint: '검색어나 json.total>100 같은 필터를 입력하고 Enter를 누르세요',
    remove: (condition) => `${condition} 필터 제거`,
    help: '필터 문법',
    helpText:
      '모든 필터에 맞는 메시지만 표시합니다. 연산자는 = != > >= < <= 이며, RE2 정규식에는 ~ !~ 를 씁니다.',
    examples: [
      '키 또는 값에 이 텍스트가 포함됨',
      'JSON 필드',
      '중첩된 필드',
      '헤더',
      '헤더가 있음',
      '키가 이렇게 시작함',
      '데드 레터의 오류',
    ],
    schemaTitle: '스키마로 값 디코딩',
    schema: '스키마',
    schemaHelp:
      'Avro 스키마나 .proto 파일을 붙여 넣으세요. 스키마는 이 페이지의 URL에 포함됩니다. 스키마 레지스트리가 있으면 자동 형식에서 스키마 없이 디코딩합니다.',
    messageType: '메시지 타입',
    firstMessage: '파일의 첫 번째 메시지',
    tooLong:
      '스키마가 URL에 담기에 너무 깁니다. 주석과 쓰지 않는 타입을 지우거나 스키마 레지스트리를 사용하세요.',
    apply: '적용',
    close: '닫기',
  },
});

const EXAMPLES = [
  'timeout',
  'json.total>100',
  'json.customer.city=Seoul',
  'header.source=web',
  'header.retry',
  'key~^order-',
  'dlq.error~timeout',
];
const LIMITS = ['20', '50', '100', '500'];
const DEFAULT_AGE_MS = 15 * 60_000;
/** Node.js accepts 16 KiB for the URL and the headers of a request together. */
const MAX_PACKED_SCHEMA = 8000;

const toOptions = (labels: Readonly<Record<string, string>>) =>
  Object.entries(labels).map(([value, label]) => ({ value, label }));

interface FormProps {
  readonly selection: Selection;
  readonly update: UpdateSelection;
}

export function SearchForm({ selection, update }: FormProps) {
  const [start = '', position = ''] = selection.from.split(':');
  const { key, partitions, format, isolation } = selection;
  const [schemaFormat, setSchemaFormat] = useState<string>();
  const setStart = (kind: string): void => {
    const from =
      { time: `time:${Math.floor((Date.now() - DEFAULT_AGE_MS) / 60_000) * 60_000}`, offset: 'offset:0' }[
        kind
      ] ?? kind;
    update({ from, live: '' });
  };
  const setPosition = (number: number): void => {
    if (Number.isSafeInteger(number) && number >= 0) update({ from: `${start}:${number}` });
  };
  return (
    <Stack gap="xs">
      <Group gap="xs" align="flex-end">
        <NativeSelect
          label={t.start}
          data={toOptions(t.starts)}
          value={start}
          onChange={(event) => setStart(event.currentTarget.value)}
          flex="1 1 140px"
        />
        {start === 'time' && (
          <DeferredInput
            label={t.time}
            type="datetime-local"
            step={1}
            value={formatTimestamp(Number(position)).slice(0, 19).replace(' ', 'T')}
            apply={(text) => setPosition(new Date(text).getTime())}
            flex="1 1 220px"
          />
        )}
        {start === 'offset' && (
          <DeferredInput
            label={t.offset}
            inputMode="numeric"
            value={position}
            apply={(text) => setPosition(Number(text))}
            flex="1 1 120px"
          />
        )}
        <DeferredInput
          label={t.partitions}
          placeholder={t.allPartitions}
          value={partitions === 'key' ? '' : partitions}
          disabled={partitions === 'key'}
          apply={(text) =>
            update({
              partitions: text
                .split(/[\s,]+/)
                .filter(Boolean)
                .join(),
            })
          }
          flex="1 1 130px"
        />
        <DeferredInput
          label={t.key}
          placeholder={t.anyKey}
          value={key}
          apply={(text) =>
            update({ key: text, ...(text === '' && partitions === 'key' ? { partitions: '' } : {}) })
          }
          flex="3 1 100px"
        />
        <NativeSelect
          label={t.format}
          data={toOptions({ ...t.formats, avro: 'Avro…', protobuf: 'Protobuf…' })}
          value={format}
          onChange={({ currentTarget: { value } }) =>
            value in t.formats
              ? update({ format: value, schema: '', messageType: '' })
              : setSchemaFormat(value)
          }
          flex="1 1 120px"
        />
        {selection.schema !== '' && (
          <Button variant="default" onClick={() => setSchemaFormat(format)}>
            {t.editSchema}
          </Button>
        )}
        <NativeSelect
          label={t.limit}
          data={[...new Set([...LIMITS, selection.limit])]}
          value={selection.limit}
          onChange={(event) => update({ limit: event.currentTarget.value })}
          flex="0 1 76px"
        />
      </Group>
      <Group gap="sm">
        <FilterInput selection={selection} update={update} />
        <Checkbox
          size="xs"
          label={t.uncommitted}
          checked={isolation === 'read_uncommitted'}
          onChange={(event) =>
            update({ isolation: event.currentTarget.checked ? 'read_uncommitted' : 'read_committed' })
          }
        />
      </Group>
      {key !== '' && (
        <Checkbox
          size="xs"
          label={t.keyPartition}
          checked={partitions === 'key'}
          onChange={(event) => update({ partitions: event.currentTarget.checked ? 'key' : '' })}
        />
      )}
      {selection.filter !== '' && (
        <Group gap={6}>
          {conditionsOf(selection).map((condition, index, all) => (
            <Pill
              key={index}
              size="md"
              bg="var(--mantine-primary-color-light)"
              className="record-text"
              withRemoveButton
              removeButtonProps={{ 'aria-label': t.remove(condition), 'aria-hidden': false, tabIndex: 0 }}
              onRemove={() => update({ filter: all.toSpliced(index, 1).join('\n') })}
            >
              {condition}
            </Pill>
          ))}
        </Group>
      )}
      {schemaFormat !== undefined && (
        <SchemaDialog
          selection={selection}
          update={update}
          initialFormat={schemaFormat}
          close={() => setSchemaFormat(undefined)}
        />
      )}
    </Stack>
  );
}

function FilterInput({ selection, update }: FormProps) {
  const [text, setText] = useState('');
  const help = (
    <Popover width={400} position="bottom-end" shadow="md">
      <Popover.Target>
        <ActionIcon variant="subtle" color="gray" aria-label={t.help}>
          <CircleHelp size={16} />
        </ActionIcon>
      </Popover.Target>
      <Popover.Dropdown maw="92vw">
        <Text size="xs" mb="xs">
          {t.helpText}
        </Text>
        <div
          style={{ display: 'grid', gridTemplateColumns: 'auto 1fr', gap: '6px 12px', justifyItems: 'start' }}
        >
          {EXAMPLES.map((example, index) => (
            <Fragment key={example}>
              <Code>{example}</Code>
              <Text size="xs" c="dimmed">
                {t.examples[index]}
              </Text>
            </Fragment>
          ))}
        </div>
      </Popover.Dropdown>
    </Popover>
  );
  return (
    <form
      style={{ flex: '1 1 280px' }}
      onSubmit={(event) => {
        event.preventDefault();
        if (text.trim() === '') return;
        update({ filter: [...new Set([...conditionsOf(selection), toCondition(text.trim())])].join('\n') });
        setText('');
      }}
    >
      <TextInput
        aria-label={t.filter}
        placeholder={t.filterHint}
        leftSection={<Search size={15} />}
        rightSection={help}
        value={text}
        onChange={(event) => setText(event.currentTarget.value)}
        data-search
      />
    </form>
  );
}

function SchemaDialog({
  selection,
  update,
  initialFormat,
  close,
}: FormProps & { readonly initialFormat: string; readonly close: () => void }) {
  const [format, setFormat] = useState(initialFormat);
  const [text, setText] = useState('');
  const [messageType, setMessageType] = useState(selection.messageType);
  const [isTooLong, setTooLong] = useState(false);
  useEffect(() => void unpackSchema(selection.schema).then(setText, () => {}), [selection.schema]);
  const apply = async (): Promise<void> => {
    const schema = await packSchema(text);
    if (schema.length > MAX_PACKED_SCHEMA) return setTooLong(true);
    update({ format, schema, messageType: format === 'protobuf' ? messageType.trim() : '' });
    close();
  };
  return (
    <Modal
      opened
      onClose={close}
      size="lg"
      title={
        <Text fw={650} span>
          {t.schemaTitle}
        </Text>
      }
      closeButtonProps={{ 'aria-label': t.close }}
    >
      <Stack gap="sm">
        <Text size="sm" c="dimmed">
          {t.schemaHelp}
        </Text>
        <SegmentedControl
          data={toOptions({ avro: FORMAT_NAMES.avro, protobuf: FORMAT_NAMES.protobuf })}
          value={format}
          onChange={setFormat}
        />
        <Suspense fallback={<LoadingState />}>
          <CodeEditor label={t.schema} value={text} onChange={setText} isJson={format === 'avro'} />
        </Suspense>
        {format === 'protobuf' && (
          <TextInput
            label={t.messageType}
            placeholder={t.firstMessage}
            value={messageType}
            onChange={(event) => setMessageType(event.currentTarget.value)}
          />
        )}
        {isTooLong && (
          <Text size="sm" c="red" role="alert">
            {t.tooLong}
          </Text>
        )}
        <Group justify="flex-end">
          <Button disabled={text.trim() === ''} onClick={() => void apply()}>
            {t.apply}
          </Button>
        </Group>
      </Stack>
    </Modal>
  );
}

/** A text field that applies its text on Enter or when it loses the focus, because each change searches. */
function DeferredInput({
  value,
  apply,
  ...props
}: TextInputProps & { readonly value: string; readonly apply: (text: string) => void }) {
  const [draft, setDraft] = useState<string>();
  const commit = (): void => {
    if (draft !== undefined) apply(draft);
    setDraft(undefined);
  };
  return (
    <TextInput
      {...props}
      value={draft ?? value}
      onChange={(event) => setDraft(event.currentTarget.value)}
      onBlur={commit}
      onKeyDown={({ key, nativeEvent }) => key === 'Enter' && !nativeEvent.isComposing && commit()}
    />
  );
}
