// One record in full: its key, value and headers, and its origin if it is a dead letter.
//
// Invariant: the amount of text that is rendered is limited. The download has every byte.
import {
  ActionIcon,
  Alert,
  Anchor,
  Badge,
  Button,
  CloseButton,
  Group,
  Paper,
  SegmentedControl,
  Stack,
  Text,
  Title,
  Tooltip,
} from '@mantine/core';
import { useClipboard } from '@mantine/hooks';
import { Check, Copy, Download, MailWarning, Pencil, Route, Undo2 } from 'lucide-react';
import { lazy, Suspense, useEffect, useMemo, useRef, useState } from 'react';
import { Link } from 'wouter';
import type { Bytes, Payload, RecordDetail } from '../../../src/api/records/record-contract.ts';
import { ActionButton } from '../../components/action.tsx';
import { DataTable } from '../../components/data-table.tsx';
import { Loaded, LoadingState } from '../../components/states.tsx';
import { path, useApi, withQuery } from '../../data/api.ts';
import { formatBytes, formatCount } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { hexDump, idOf, indentJson, isJson, toBytes } from './payload-text.ts';
import { ProduceDialog } from './produce-dialog.tsx';
import { FORMAT_NAMES, formatTimestamp } from './record-table.tsx';
import { RedriveDialog } from './redrive-dialog.tsx';
import { decodeParameters, recordId, type Selection } from './selection.ts';

const CodeEditor = lazy(() => import('../../components/code-editor.tsx'));

const t = defineMessages({
  en: {
    title: (partition: string, offset: string) => `Partition ${partition}, offset ${offset}`,
    close: 'Close the message',
    key: 'Key',
    value: 'Value',
    headers: 'Headers',
    name: 'Name',
    text: 'Text',
    schema: (id: number) => `Schema ${id}`,
    copy: (name: string) => `Copy: ${name}`,
    download: (name: string) => `Download: ${name}`,
    truncated: 'Only the beginning is shown. The download has every byte.',
    undecodable: (reason: string) => `Could not be decoded: ${reason}`,
    moreHeaders: (count: string) => `${count} more headers are in the export.`,
    resend: 'Edit and resend',
    follow: 'Follow this key',
    redrive: 'Redrive',
    deadLetter: 'Dead letter',
    origin: (topic: string, partition: number, offset: number) =>
      `From ${topic}, partition ${partition}, offset ${offset}`,
    rejectedFor: (topic: string) => `Rejected before it reached ${topic}`,
    failedIn: (consumer: string) => `Failed in ${consumer}`,
  },
  ko: {
    title: (partition, offset) => `파티션 ${partition}, 오프셋 ${offset}`,
    close: '메시지 닫기',
    key: '키',
    value: '값',
    headers: '헤더',
    name: '이름',
    text: '텍스트',
    schema: (id) => `스키마 ${id}`,
    copy: (name) => `${name} 복사`,
    download: (name) => `${name} 다운로드`,
    truncated: '앞부분만 표시합니다. 다운로드하면 전체 내용을 볼 수 있습니다.',
    undecodable: (reason) => `디코딩하지 못했습니다: ${reason}`,
    moreHeaders: (count) => `나머지 헤더 ${count}개는 내보내기에서 볼 수 있습니다.`,
    resend: '수정 후 다시 보내기',
    follow: '이 키 추적',
    redrive: '재처리',
    deadLetter: '데드 레터',
    origin: (topic, partition, offset) => `원본: ${topic} 토픽, 파티션 ${partition}, 오프셋 ${offset}`,
    rejectedFor: (topic) => `${topic} 토픽에 저장되기 전에 거부됨`,
    failedIn: (consumer) => `실패한 곳: ${consumer}`,
  },
});

const MAX_TEXT_BYTES = 512 * 1024;
const MAX_HEX_BYTES = 64 * 1024;
/** The timeline of an older record covers this time before and after it, instead of the last day. */
const RECENT_MS = 12 * 3_600_000;
const MAX_HEADERS = 100;
const MAX_HEADER_LENGTH = 2000;

interface PanelProps {
  readonly topic: string;
  readonly selection: Selection;
  readonly close: () => void;
  readonly onProduced: () => void;
}

export function RecordPanel({ topic, selection, close, onProduced }: PanelProps) {
  const [partition = '', offset = ''] = selection.record.split('-');
  const url = path`/topics/${topic}/partitions/${partition}/records/${offset}`;
  const encodeUrl = withQuery(`${url}/encode`, decodeParameters(selection));
  const query = useApi<RecordDetail>(url, decodeParameters(selection), { interval: false });
  const panel = useRef<HTMLDivElement>(null);
  useEffect(() => {
    // On a narrow screen, the panel has replaced the list, which had the focus.
    if (panel.current?.previousElementSibling?.checkVisibility() === false) panel.current.focus();
  }, []);
  return (
    <Paper
      component="section"
      className="record-panel"
      p="md"
      ref={panel}
      tabIndex={-1}
      aria-label={t.title(partition, offset)}
    >
      <Group justify="space-between" wrap="nowrap">
        <Title order={2} className="name">
          {t.title(partition, offset)}
        </Title>
        <CloseButton aria-label={t.close} onClick={close} />
      </Group>
      <Loaded query={query}>
        {(detail) => (
          <RecordContent
            key={selection.record}
            topic={topic}
            detail={detail}
            encodeUrl={encodeUrl}
            onProduced={onProduced}
          />
        )}
      </Loaded>
    </Paper>
  );
}

function RecordContent({
  topic,
  detail,
  encodeUrl,
  onProduced,
}: Pick<PanelProps, 'topic' | 'onProduced'> & { readonly detail: RecordDetail; readonly encodeUrl: string }) {
  const { record, origin, timestamp } = detail;
  const headers = (record.headers ?? [])
    .slice(0, MAX_HEADERS)
    .map(([name, bytes], index) => ({ name, bytes, index }));
  const key = detail.key && idOf(detail.key);
  const period =
    Date.now() - timestamp < RECENT_MS
      ? {}
      : { period: 'custom', from: Math.max(0, timestamp - RECENT_MS), to: timestamp + RECENT_MS };
  const fileName = `${topic}-${recordId(detail)}`;
  return (
    <Stack gap="md">
      <Group justify="space-between" gap="xs">
        <Text size="sm" c="dimmed">
          {formatTimestamp(timestamp)}
        </Text>
        <Group gap="xs">
          {key && (
            <Button
              component={Link}
              href={withQuery('/timeline', { key, ...period })}
              variant="default"
              size="xs"
              leftSection={<Route size={15} />}
            >
              {t.follow}
            </Button>
          )}
          {origin && (
            <ActionButton
              size="xs"
              label={t.redrive}
              icon={Undo2}
              dialog={(close) => <RedriveDialog topic={topic} deadLetters={[detail]} close={close} />}
            />
          )}
          <ActionButton
            size="xs"
            label={t.resend}
            icon={Pencil}
            dialog={(close) => (
              <ProduceDialog
                topic={topic}
                original={record}
                decoded={detail.canEncode ? { json: indentJson(detail.value!.text), encodeUrl } : undefined}
                close={close}
                onDone={onProduced}
              />
            )}
          />
        </Group>
      </Group>
      {origin && (
        <Alert
          color="red"
          variant="default"
          icon={<MailWarning size={18} color="var(--mantine-color-red-text)" />}
          title={t.deadLetter}
          role="note"
          className="name"
        >
          {origin.offset < 0 ? (
            t.rejectedFor(origin.topic)
          ) : (
            <Anchor
              component={Link}
              href={`${path`/topics/${origin.topic}`}?record=${recordId(origin)}`}
              size="sm"
              c="inherit"
              underline="always"
            >
              {t.origin(origin.topic, origin.partition, origin.offset)}
            </Anchor>
          )}
          {origin.consumer !== null && <div>{t.failedIn(origin.consumer)}</div>}
          <div className="record-text">{origin.reason}</div>
        </Alert>
      )}
      <PayloadView name={t.key} payload={detail.key} exact={record.key} fileName={`${fileName}.key`} />
      <PayloadView
        name={t.value}
        payload={detail.value}
        exact={record.value}
        fileName={`${fileName}.value`}
      />
      {headers.length > 0 && (
        <Stack gap={2}>
          <Title order={3}>{t.headers}</Title>
          <DataTable
            label={t.headers}
            rows={headers}
            rowKey={({ index }) => index}
            columns={[
              { title: t.name, cell: ({ name }) => <HeaderText bytes={name} /> },
              { title: t.value, cell: ({ bytes }) => <HeaderText bytes={bytes} /> },
            ]}
          />
          {detail.headerCount > MAX_HEADERS && (
            <Text size="xs" c="dimmed">
              {t.moreHeaders(formatCount(detail.headerCount - MAX_HEADERS))}
            </Text>
          )}
        </Stack>
      )}
    </Stack>
  );
}

const Null = () => (
  <Text span c="dimmed" fs="italic" size="xs">
    null
  </Text>
);

function HeaderText({ bytes }: { readonly bytes: Bytes }) {
  if (bytes === null) return <Null />;
  const text = typeof bytes === 'string' ? bytes : bytes.base64;
  return (
    <div className="record-text name" style={{ minWidth: `min(${text.length}ch, 32ch, 30vw)` }}>
      {typeof bytes !== 'string' && (
        <Badge component="span" size="sm" color="gray" mr={6}>
          Base64
        </Badge>
      )}
      {text.slice(0, MAX_HEADER_LENGTH)}
      {text.length > MAX_HEADER_LENGTH && '…'}
    </div>
  );
}

interface PayloadProps {
  readonly name: string;
  readonly payload: Payload | null;
  readonly exact: Bytes;
  readonly fileName: string;
}

function PayloadView({ name, payload, exact, fileName }: PayloadProps) {
  if (payload !== null && exact !== null)
    return <PayloadViewer name={name} payload={payload} exact={exact} fileName={fileName} />;
  return (
    <Group gap="xs">
      <Title order={3}>{name}</Title>
      <Null />
    </Group>
  );
}

function PayloadViewer({
  name,
  payload,
  exact,
  fileName,
}: PayloadProps & { readonly payload: Payload; readonly exact: NonNullable<Bytes> }) {
  const bytes = useMemo(() => toBytes(exact), [exact]);
  const natural = useMemo(() => {
    const { format, text, isTruncated } = payload;
    return format === 'text' && (isTruncated ? /^\s*[[{]/.test(text) : isJson(text)) ? 'json' : format;
  }, [payload]);
  const [chosen, choose] = useState<Payload['format']>();
  const formats = [...new Set([natural, 'text', 'hex'] as const)];
  const format = formats.find((candidate) => candidate === chosen) ?? natural;
  const [text, isTruncated] = useMemo((): [string, boolean] => {
    if (format === 'hex') return [hexDump(bytes.subarray(0, MAX_HEX_BYTES)), bytes.length > MAX_HEX_BYTES];
    if (format !== 'text') return [indentJson(payload.text), payload.isTruncated];
    return [new TextDecoder().decode(bytes.subarray(0, MAX_TEXT_BYTES)), bytes.length > MAX_TEXT_BYTES];
  }, [format, bytes, payload]);
  const { copy, copied } = useClipboard();
  const download = (): void => {
    const href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }));
    Object.assign(document.createElement('a'), { href, download: fileName }).click();
    URL.revokeObjectURL(href);
  };
  return (
    <Stack gap={6}>
      <Group gap={6}>
        <Title order={3}>{name}</Title>
        <Text size="xs" c="dimmed" flex={1}>
          {formatBytes(payload.sizeBytes)}
          {payload.schemaId !== undefined && (
            <>
              {' · '}
              <Anchor
                component={Link}
                href={withQuery('/schemas', { id: payload.schemaId })}
                fz="inherit"
                underline="always"
              >
                {t.schema(payload.schemaId)}
              </Anchor>
            </>
          )}
        </Text>
        <SegmentedControl
          size="xs"
          aria-label={name}
          data={formats.map((value) => ({ value, label: value === 'text' ? t.text : FORMAT_NAMES[value] }))}
          value={format}
          onChange={choose}
        />
        <Tooltip label={t.copy(name)}>
          <ActionIcon variant="subtle" color="gray" aria-label={t.copy(name)} onClick={() => copy(text)}>
            {copied ? <Check size={15} /> : <Copy size={15} />}
          </ActionIcon>
        </Tooltip>
        <Tooltip label={t.download(name)}>
          <ActionIcon variant="subtle" color="gray" aria-label={t.download(name)} onClick={download}>
            <Download size={15} />
          </ActionIcon>
        </Tooltip>
      </Group>
      {payload.error !== undefined && (
        <Text size="xs" c="yellow" className="name">
          {t.undecodable(payload.error)}
        </Text>
      )}
      <Suspense fallback={<LoadingState />}>
        <CodeEditor label={name} value={text} isJson={format !== 'text' && format !== 'hex'} />
      </Suspense>
      {isTruncated && (
        <Text size="xs" c="dimmed">
          {t.truncated}
        </Text>
      )}
    </Stack>
  );
}
