// The list of records. Its rows are plain, memoized elements, because a live tail renders it continuously.
import { Badge, Text } from '@mantine/core';
import { type KeyboardEvent, memo, type MouseEvent } from 'react';
import type { Payload, RecordPreview } from '../../../src/api/records/record-contract.ts';
import { formatBytes } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { recordId } from './selection.ts';

const t = defineMessages({
  en: {
    label: 'Messages',
    partition: 'Partition',
    offset: 'Offset',
    time: 'Time',
    key: 'Key',
    value: 'Value',
    size: 'Size',
    empty: 'empty',
    tombstone: 'null (tombstone)',
    deadLetter: 'Dead letter',
    open: (partition: number, offset: number) => `Offset ${offset} of partition ${partition}`,
  },
  ko: {
    label: '메시지',
    partition: '파티션',
    offset: '오프셋',
    time: '시각',
    key: '키',
    value: '값',
    size: '크기',
    empty: '비어 있음',
    tombstone: 'null (툼스톤)',
    deadLetter: '데드 레터',
    open: (partition, offset) => `파티션 ${partition}의 오프셋 ${offset}`,
  },
});

export const FORMAT_NAMES = { hex: 'Hex', json: 'JSON', avro: 'Avro', protobuf: 'Protobuf' };

interface RowProps {
  readonly record: RecordPreview;
  readonly isOpen: boolean;
  /** The view's query string without `record`. */
  readonly search: string;
}

const Row = memo(({ record, isOpen, search }: RowProps) => {
  const { partition, offset, timestamp, key, value, origin } = record;
  return (
    <tr aria-current={isOpen} data-record={recordId(record)}>
      <td>{partition}</td>
      <td>
        <a
          href={`?${search}${search === '' ? '' : '&'}record=${recordId(record)}`}
          aria-label={t.open(partition, offset)}
        >
          {offset}
        </a>
      </td>
      <td className="secondary">{formatTimestamp(timestamp)}</td>
      <td>
        <PayloadText payload={key} ifNull="null" />
      </td>
      <td>
        <PayloadText payload={value} ifNull={t.tombstone} />
        {origin && (
          <div className="record-error" title={origin.reason ?? undefined}>
            <Badge component="span" size="sm" mr={6} color="red">
              {t.deadLetter}
            </Badge>
            {origin.reason}
          </div>
        )}
      </td>
      <td className="secondary" style={{ textAlign: 'right' }}>
        {formatBytes(value?.sizeBytes)}
      </td>
    </tr>
  );
});

interface RecordTableProps {
  readonly records: readonly RecordPreview[];
  readonly openId: string;
  readonly onOpen: (id: string) => void;
}

export function RecordTable({ records, openId, onOpen }: RecordTableProps) {
  const search = new URLSearchParams(location.search);
  search.delete('record');
  const rowOf = ({ target }: MouseEvent | KeyboardEvent) => (target as Element).closest('tr');
  const open = (event: MouseEvent): void => {
    const id = rowOf(event)?.dataset['record'];
    if (id === undefined || event.metaKey || event.ctrlKey || event.shiftKey) return;
    event.preventDefault();
    onOpen(id);
  };
  const move = (event: KeyboardEvent): void => {
    if (event.key !== 'ArrowDown' && event.key !== 'ArrowUp') return;
    event.preventDefault();
    const row = rowOf(event)?.[event.key === 'ArrowDown' ? 'nextElementSibling' : 'previousElementSibling'];
    row?.querySelector('a')?.focus();
    if (row instanceof HTMLElement && openId !== '') onOpen(row.dataset['record']!);
  };
  const offsetDigits = Math.max(5, ...records.map(({ offset }) => String(offset).length));
  return (
    <div className="records">
      <table aria-label={t.label}>
        <thead>
          <tr>
            <th style={{ width: 68 }}>{t.partition}</th>
            <th style={{ width: 18 + 9 * offsetDigits }}>{t.offset}</th>
            <th style={{ width: 200 }} className="secondary">
              {t.time}
            </th>
            <th style={{ width: 'clamp(100px, 22cqw, 180px)' }}>{t.key}</th>
            <th>{t.value}</th>
            <th style={{ width: 92, textAlign: 'right' }} className="secondary">
              {t.size}
            </th>
          </tr>
        </thead>
        <tbody onClick={open} onKeyDown={move}>
          {records.map((record) => (
            <Row
              key={recordId(record)}
              record={record}
              isOpen={recordId(record) === openId}
              search={search.toString()}
            />
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** Formats a timestamp in local time as `2026-12-26 14:03:07.120`. */
export function formatTimestamp(ms: number): string {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toJSON() as string | null;
  return ms < 0 ? '–' : (local?.replace('T', ' ').slice(0, -1) ?? String(ms));
}

function PayloadText({ payload, ifNull }: { readonly payload: Payload | null; readonly ifNull: string }) {
  if (payload === null || payload.sizeBytes === 0)
    return (
      <Text span c="dimmed" fs="italic" size="xs">
        {payload === null ? ifNull : t.empty}
      </Text>
    );
  return (
    <>
      {payload.format !== 'text' && (
        <Badge component="span" size="sm" mr={6} color={payload.error === undefined ? 'gray' : 'yellow'}>
          {FORMAT_NAMES[payload.format]}
        </Badge>
      )}
      <span className="record-text">{payload.text}</span>
    </>
  );
}
