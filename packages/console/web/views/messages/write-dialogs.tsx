// The dialogs that produce a record, resend an edited record, and redrive dead letters.
//
// Invariant: a key, value or header that the user does not edit is sent byte for byte.
import {
  ActionIcon,
  Button,
  Group,
  Input,
  NativeSelect,
  NumberInput,
  Stack,
  Text,
  TextInput,
} from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { Plus, X } from 'lucide-react';
import { lazy, Suspense, useState } from 'react';
import type {
  Bytes,
  ExactRecord,
  RecordPreview,
  StoredRecords,
} from '../../../src/api/records/record-contract.ts';
import type { TopicSchemas } from '../../../src/api/schemas/schema-contract.ts';
import { moldauCommand, operands, shellQuote } from '../../../src/command-line.ts';
import { ActionDialog } from '../../components/action.tsx';
import { LoadingState } from '../../components/states.tsx';
import { path, request, type RequestError, useApi } from '../../data/api.ts';
import { defineMessages } from '../../i18n/locale.ts';

const CodeEditor = lazy(() => import('../../components/code-editor.tsx'));

const t = defineMessages({
  en: {
    produceTitle: 'Produce a message',
    resendTitle: 'Edit and resend',
    resendHelp: 'This appends a new message. The original stays unchanged.',
    send: 'Send',
    topic: 'Topic',
    partition: 'Partition',
    byKey: 'Chosen by key',
    key: 'Key',
    keyHelp: 'Messages with the same key go to the same partition and keep their order.',
    value: 'Value',
    tombstone: 'A null value is a tombstone. In a compacted topic, it deletes the key.',
    encodingOf: (name: string) => `Encoding: ${name}`,
    text: 'Text',
    schema: 'Schema',
    schemaHelp: "The JSON is encoded with the original's schema.",
    subjectHelp: (subject: string, version: number) =>
      `The JSON is encoded with version ${version} of ${subject}.`,
    noSubject: (subject: string) => `The subject ${subject} does not exist, or you cannot read it.`,
    headerName: (number: number) => `Name of header ${number}`,
    headerValue: (number: number) => `Value of header ${number}`,
    removeHeader: (number: number) => `Remove header ${number}`,
    headers: 'Headers',
    addHeader: 'Add header',
    name: 'Name',
    moreHeaders: (count: number) => `${count} more headers are sent unchanged.`,
    stored: (topic: string, partition: number, offset: number) =>
      `Stored in ${topic}, partition ${partition}, offset ${offset}`,
    redriveTitle: 'Redrive dead letters',
    redrive: 'Redrive',
    destination: 'Original topic',
    option: (topic: string, count: number) => `${topic} (${count})`,
    redriveHelp: (count: number, topic: string) =>
      `This sends ${count === 1 ? '1 message' : `${count} messages`} back to the original partition in ${topic}, without the dead-letter headers.`,
    redriveWarning:
      'Every consumer group of that topic receives the messages again. The dead letters stay here, so a second redrive sends duplicates.',
    redriven: (count: number) => (count === 1 ? '1 message was redriven' : `${count} messages were redriven`),
  },
  ko: {
    produceTitle: '메시지 보내기',
    resendTitle: '수정 후 다시 보내기',
    resendHelp: '새 메시지를 추가합니다. 원본은 바뀌지 않습니다.',
    send: '보내기',
    topic: '토픽',
    partition: '파티션',
    byKey: '키에 따라 결정',
    key: '키',
    keyHelp: '키가 같은 메시지는 같은 파티션에 저장되어 순서가 유지됩니다.',
    value: '값',
    tombstone: '값이 null이면 툼스톤입니다. 컴팩션 토픽에서는 해당 키를 삭제합니다.',
    encodingOf: (name) => `인코딩: ${name}`,
    text: '텍스트',
    schema: '스키마',
    schemaHelp: 'JSON은 원본과 같은 스키마로 인코딩됩니다.',
    subjectHelp: (subject, version) => `JSON은 ${subject}의 버전 ${version} 스키마로 인코딩됩니다.`,
    noSubject: (subject) => `${subject} 서브젝트가 없거나 읽을 권한이 없습니다.`,
    headerName: (number) => `${number}번 헤더의 이름`,
    headerValue: (number) => `${number}번 헤더의 값`,
    removeHeader: (number) => `${number}번 헤더 제거`,
    headers: '헤더',
    addHeader: '헤더 추가',
    name: '이름',
    moreHeaders: (count) => `나머지 헤더 ${count}개는 그대로 전송됩니다.`,
    stored: (topic, partition, offset) =>
      `${topic} 토픽의 파티션 ${partition}, 오프셋 ${offset}에 저장했습니다`,
    redriveTitle: '데드 레터 재처리',
    redrive: '재처리',
    destination: '원래 토픽',
    option: (topic, count) => `${topic} (${count}개)`,
    redriveHelp: (count, topic) =>
      `메시지 ${count}개를 데드 레터 헤더 없이 ${topic} 토픽의 원래 파티션으로 다시 보냅니다.`,
    redriveWarning:
      '해당 토픽의 모든 컨슈머 그룹이 메시지를 다시 받습니다. 데드 레터는 이곳에 남으므로 한 번 더 재처리하면 중복됩니다.',
    redriven: (count) => `메시지 ${count}개를 재처리했습니다`,
  },
});

const ENCODE_DELAY_MS = 300;
const MAX_EDITED_HEADERS = 50;
/** A longer record is not spelled out in the CLI command. */
const MAX_COMMAND_LENGTH = 2000;
/** The limit of the redrive endpoint. */
const MAX_REDRIVEN = 500;
const MAX_COMMANDS = 3;

interface Field {
  readonly encoding: string;
  readonly text: string;
}

function toField(bytes: Bytes): Field {
  if (bytes === null) return { encoding: 'null', text: '' };
  return typeof bytes === 'string'
    ? { encoding: 'text', text: bytes }
    : { encoding: 'base64', text: bytes.base64 };
}

function fromField({ encoding, text }: Field): Bytes {
  if (encoding === 'null') return null;
  return encoding === 'text' ? text : { base64: text.replaceAll(/\s/g, '') };
}

interface FieldProps {
  readonly name: string;
  readonly field: Field;
  readonly onChange: (field: Field) => void;
}

function EncodingSelect({
  name,
  field,
  onChange,
  hasSchema = false,
}: FieldProps & { readonly hasSchema?: boolean }) {
  return (
    <NativeSelect
      aria-label={t.encodingOf(name)}
      data={[
        ...(hasSchema ? [{ value: 'schema', label: t.schema }] : []),
        { value: 'text', label: t.text },
        { value: 'base64', label: 'Base64' },
        'null',
      ]}
      value={field.encoding}
      onChange={(event) => onChange({ ...field, encoding: event.currentTarget.value })}
      flex="0 0 100px"
    />
  );
}

function FieldInput({ name, field, onChange }: FieldProps) {
  const isNull = field.encoding === 'null';
  return (
    <Group gap={6} wrap="nowrap" flex="2 1 200px">
      <TextInput
        data-autofocus
        aria-label={name}
        placeholder={isNull ? 'null' : undefined}
        value={isNull ? '' : field.text}
        onChange={(event) =>
          onChange({ encoding: isNull ? 'text' : field.encoding, text: event.currentTarget.value })
        }
        flex={1}
      />
      <EncodingSelect name={name} field={field} onChange={onChange} />
    </Group>
  );
}

interface DialogProps {
  readonly topic: string;
  readonly close: () => void;
}

interface ProduceProps extends DialogProps {
  /** The record to edit and resend. */
  readonly original?: ExactRecord;
  /** The decoded value of `original`, if it can be edited as JSON, and the endpoint that encodes it. */
  readonly decoded?: { readonly json: string; readonly encodeUrl: string };
  readonly onDone: () => void;
}

/**
 * Finds the endpoint that encodes with the latest version of the topic's value subject. The request makes a
 * broker load its registry, so enable it only when the user has asked for a schema.
 */
function useValueSubject(topic: string, enabled: boolean): { encodeUrl?: string; help?: string } {
  const { data, error } = useApi<TopicSchemas>(
    path`/topics/${topic}/schemas`,
    {},
    { interval: false, enabled },
  );
  if (data === undefined) return { help: error?.message };
  const name = data.valueSubject;
  const version = data.subjects.find((each) => each.name === name)?.version ?? null;
  if (version === null) return { help: t.noSubject(name) };
  return {
    encodeUrl: path`/subjects/${name}/versions/${version}/encode`,
    help: t.subjectHelp(name, version),
  };
}

export function ProduceDialog({ topic: initialTopic, original, decoded, close, onDone }: ProduceProps) {
  const [topic, setTopic] = useState(initialTopic);
  const [partition, setPartition] = useState<string | number>('');
  const [key, setKey] = useState(toField(original?.key ?? null));
  const [value, setValue] = useState(
    decoded
      ? { encoding: 'schema', text: decoded.json }
      : toField(original === undefined ? '' : original.value),
  );
  const hasSchema = value.encoding === 'schema';
  const subject = useValueSubject(topic, hasSchema && decoded === undefined);
  const { encodeUrl, help } = decoded ? { ...decoded, help: t.schemaHelp } : subject;
  const [json] = useDebouncedValue(value.text, ENCODE_DELAY_MS);
  const encoded = useQuery<Bytes, RequestError>({
    queryKey: [encodeUrl, hasSchema && json],
    queryFn: ({ signal }) => request<Bytes>('POST', encodeUrl!, { json }, signal),
    enabled: hasSchema && encodeUrl !== undefined && json !== '',
    gcTime: 0,
  });
  // JSON and its encoded bytes have no text in common, so a switch replaces the text.
  const changeEncoding = (next: Field): void => {
    if (next.encoding === 'schema')
      setValue({ encoding: 'schema', text: decoded?.json ?? (value.encoding === 'text' ? value.text : '') });
    else
      setValue(
        hasSchema && next.encoding === 'base64'
          ? toField(encoded.data ?? original?.value ?? { base64: '' })
          : next,
      );
  };
  const [headers, setHeaders] = useState(() =>
    (original?.headers ?? []).map(([name, bytes]) => ({ name, field: toField(bytes) })),
  );
  const record = {
    key: fromField(key),
    value: hasSchema ? (encoded.data ?? original?.value ?? null) : fromField(value),
    headers: headers.length === 0 ? undefined : headers.map(({ name, field }) => [name, fromField(field)]),
    partition: partition === '' ? undefined : Number(partition),
  };
  const line = value.text.length > MAX_COMMAND_LENGTH ? undefined : JSON.stringify(record);
  const produce = moldauCommand('produce', operands(topic), '--format', 'json');
  return (
    <ActionDialog
      title={original === undefined ? t.produceTitle : t.resendTitle}
      submit={t.send}
      cli={
        line === undefined || line.length > MAX_COMMAND_LENGTH
          ? `${produce} record.jsonl`
          : `printf '%s\\n' ${shellQuote(line)} | ${produce}`
      }
      run={() => request<StoredRecords>('POST', path`/topics/${topic}/records`, { records: [record] })}
      done={({ records: [stored] }) => t.stored(topic, stored!.partition, stored!.offset)}
      onDone={onDone}
      isValid={topic !== '' && (!hasSchema || (json === value.text && encoded.isSuccess))}
      close={close}
      size="xl"
    >
      {original && (
        <Text size="sm" c="dimmed">
          {t.resendHelp}
        </Text>
      )}
      <Group gap="xs" grow>
        <TextInput label={t.topic} value={topic} onChange={(event) => setTopic(event.currentTarget.value)} />
        <NumberInput
          label={t.partition}
          placeholder={t.byKey}
          value={partition}
          onChange={setPartition}
          allowDecimal={false}
          allowNegative={false}
          hideControls
        />
      </Group>
      <Stack gap={4}>
        <Input.Label labelElement="div">{t.key}</Input.Label>
        <Input.Description>{t.keyHelp}</Input.Description>
        <Group>
          <FieldInput name={t.key} field={key} onChange={setKey} />
        </Group>
      </Stack>
      <Stack gap={4}>
        <Group justify="space-between" align="flex-end">
          <Input.Label labelElement="div">{t.value}</Input.Label>
          <EncodingSelect name={t.value} field={value} onChange={changeEncoding} hasSchema />
        </Group>
        {value.encoding === 'null' ? (
          <Text size="sm" c="dimmed">
            {t.tombstone}
          </Text>
        ) : (
          <Suspense fallback={<LoadingState />}>
            <CodeEditor
              label={t.value}
              value={value.text}
              onChange={(text) => setValue({ ...value, text })}
              isJson={/^\s*[[{]/.test(value.text)}
            />
          </Suspense>
        )}
        {hasSchema && (
          <Text size="xs" c={encoded.isError ? 'red' : 'dimmed'} role="status" className="name">
            {encoded.error?.message ?? help}
          </Text>
        )}
      </Stack>
      <Stack gap={6} align="flex-start">
        <Input.Label labelElement="div">{t.headers}</Input.Label>
        {headers.slice(0, MAX_EDITED_HEADERS).map((header, index) => (
          <Group key={index} gap={6} w="100%">
            <TextInput
              aria-label={t.headerName(index + 1)}
              placeholder={t.name}
              value={header.name}
              onChange={(event) =>
                setHeaders(headers.with(index, { ...header, name: event.currentTarget.value }))
              }
              flex="1 1 140px"
            />
            <FieldInput
              name={t.headerValue(index + 1)}
              field={header.field}
              onChange={(field) => setHeaders(headers.with(index, { ...header, field }))}
            />
            <ActionIcon
              variant="subtle"
              color="gray"
              aria-label={t.removeHeader(index + 1)}
              onClick={() => setHeaders(headers.toSpliced(index, 1))}
            >
              <X size={15} />
            </ActionIcon>
          </Group>
        ))}
        {headers.length < MAX_EDITED_HEADERS && (
          <Button
            variant="default"
            size="xs"
            leftSection={<Plus size={14} />}
            onClick={() => setHeaders([...headers, { name: '', field: toField('') }])}
          >
            {t.addHeader}
          </Button>
        )}
        {headers.length > MAX_EDITED_HEADERS && (
          <Text size="xs" c="dimmed">
            {t.moreHeaders(headers.length - MAX_EDITED_HEADERS)}
          </Text>
        )}
      </Stack>
    </ActionDialog>
  );
}

/** Redrives the dead letters that came from one topic. All `deadLetters` must have an origin. */
export function RedriveDialog({
  topic,
  deadLetters,
  close,
}: DialogProps & { readonly deadLetters: readonly RecordPreview[] }) {
  // A live tail must not change the records while the user confirms them.
  const [byOrigin] = useState(() =>
    Map.groupBy(deadLetters.slice(0, MAX_REDRIVEN), ({ origin }) => origin!.topic),
  );
  const [to, setTo] = useState(byOrigin.keys().next().value!);
  const chosen = byOrigin.get(to)!.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset);
  const commands = chosen.slice(0, MAX_COMMANDS).map(({ origin, ...position }) => {
    const source = origin!.isComplete ? { topic, ...position } : origin!;
    const consume = moldauCommand(
      'consume',
      operands(source.topic),
      '-P',
      source.partition,
      '--from',
      `offset:${source.offset}`,
      '-n',
      1,
      '-o',
      'json',
    );
    return `${consume} | ${moldauCommand('produce', operands(to), '--format', 'json', origin!.isComplete && '--redrive')}`;
  });
  const records = chosen.map(({ partition, offset }) => ({ partition, offset }));
  return (
    <ActionDialog
      title={t.redriveTitle}
      submit={t.redrive}
      cli={[...commands, ...(chosen.length > MAX_COMMANDS ? ['# …'] : [])].join('\n')}
      run={() => request('POST', path`/topics/${topic}/records/redrive`, { to, records })}
      done={t.redriven(records.length)}
      warning={t.redriveWarning}
      close={close}
    >
      {byOrigin.size > 1 && (
        <NativeSelect
          label={t.destination}
          data={Array.from(byOrigin, ([name, same]) => ({ value: name, label: t.option(name, same.length) }))}
          value={to}
          onChange={(event) => setTo(event.currentTarget.value)}
        />
      )}
      <Text size="sm" className="name">
        {t.redriveHelp(records.length, to)}
      </Text>
    </ActionDialog>
  );
}
