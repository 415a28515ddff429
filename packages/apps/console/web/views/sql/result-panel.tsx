// The result of a query: its notices, its rows as a table or a chart, its export and its link.
import { Alert, Button, Group, Menu, Paper, SegmentedControl, Stack, Text } from '@mantine/core';
import { useClipboard } from '@mantine/hooks';
import { Check, Download, Link2, SearchX, TriangleAlert } from 'lucide-react';
import { useState } from 'react';
import { type ExportFormat, exportResult } from '../../../src/api/sql/result-export.ts';
import type { QueryResult } from '../../../src/api/sql/sql-contract.ts';
import { WithInlineCode } from '../../components/code-block.tsx';
import { type Column, DataTable, PAGE_SIZE, TablePages } from '../../components/data-table.tsx';
import { EmptyState } from '../../components/states.tsx';
import { useUrlState } from '../../data/url-state.ts';
import { formatCount, formatDuration } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { ResultChart } from './result-chart.tsx';

const t = defineMessages({
  en: {
    result: 'Result',
    view: 'View',
    views: { table: 'Table', line: 'Line', bar: 'Bar' },
    facts: (rows: number, offsets: string) =>
      `${formatCount(rows)} ${rows === 1 ? 'row' : 'rows'} · ${offsets} offsets scanned`,
    inexact: 'This result may be incomplete',
    notices: {
      undecodable: 'Records not decoded',
      misfit: 'Values that do not fit',
      'missing-records': 'Missing records',
      limit: 'Limit reached',
    },
    noRows: 'The query returned no rows',
    export: 'Export',
    formats: { csv: 'CSV', spreadsheet: 'CSV for spreadsheets', json: 'JSON' },
    copyLink: 'Copy link',
    copied: 'Copied',
    copyFailed: 'Copy the address bar',
    tooLong: 'Too long for a link',
  },
  ko: {
    result: '결과',
    view: '보기',
    views: { table: '표', line: '선', bar: '막대' },
    facts: (rows, offsets) => `${formatCount(rows)}행 · 오프셋 ${offsets}개 스캔`,
    inexact: '이 결과는 불완전할 수 있습니다',
    notices: {
      undecodable: '디코딩하지 못한 레코드',
      misfit: '열에 맞지 않는 값',
      'missing-records': '누락된 레코드',
      limit: '한도 도달',
    },
    noRows: '쿼리 결과에 행이 없습니다',
    export: '내보내기',
    formats: { csv: 'CSV', spreadsheet: '스프레드시트용 CSV', json: 'JSON' },
    copyLink: '링크 복사',
    copied: '복사됨',
    copyFailed: '주소창에서 복사하세요',
    tooLong: '링크로 만들기에 너무 깁니다',
  },
});

/** The URL, the cookies and the other headers of a request may have 16 KiB together. */
const MAX_LINK_LENGTH = 8000;
/** A longer value is collapsed. */
const CELL_LENGTH = 80;

interface ResultPanelProps {
  readonly result: QueryResult;
  readonly durationMs: number;
  readonly timeZone: string;
}

export function ResultPanel({ result, durationMs, timeZone }: ResultPanelProps) {
  const [{ view }, update] = useUrlState({ view: 'table' });
  const { rows, notices, scannedOffsets } = result;
  return (
    <>
      {notices.length > 0 && (
        <Alert color="yellow" icon={<TriangleAlert size={18} />} title={t.inexact}>
          <Stack gap={4}>
            {notices.map(({ kind, message }, index) => (
              <Text key={index} size="sm" className="name">
                <b>{t.notices[kind]}:</b> <WithInlineCode text={message} />
              </Text>
            ))}
          </Stack>
        </Alert>
      )}
      <Paper component="section" aria-label={t.result}>
        <Group p="sm" gap="sm" style={{ borderBottom: '1px solid var(--line)' }}>
          <SegmentedControl
            aria-label={t.view}
            size="xs"
            miw={168}
            data={Object.entries(t.views).map(([value, label]) => ({ value, label }))}
            value={view}
            onChange={(value) => update({ view: value })}
          />
          <Text c="dimmed" size="xs" role="status" mr="auto">
            {t.facts(rows.length, formatCount(scannedOffsets))} · {formatDuration(durationMs)}
          </Text>
          <Group gap="xs">
            <CopyLink timeZone={timeZone} />
            <ExportMenu result={result} />
          </Group>
        </Group>
        {rows.length === 0 ? (
          <EmptyState icon={SearchX} title={t.noRows} />
        ) : view === 'line' || view === 'bar' ? (
          <ResultChart result={result} type={view} timeZone={timeZone} />
        ) : (
          <ResultTable result={result} />
        )}
      </Paper>
    </>
  );
}

function ResultTable({ result: { columns, rows } }: { readonly result: QueryResult }) {
  const [page, setPage] = useState(1);
  const first = (page - 1) * PAGE_SIZE;
  return (
    <>
      <DataTable
        label={t.result}
        columns={columns.map(({ name, kind }, index): Column<(typeof rows)[number]> => ({
          title: name,
          numeric: kind === 'number',
          cell: (row) => <Cell value={row[index] ?? null} />,
        }))}
        rows={rows.slice(first, first + PAGE_SIZE)}
        rowKey={(_, index) => first + index}
      />
      <TablePages page={page} total={rows.length} onChange={setPage} />
    </>
  );
}

function Cell({ value }: { readonly value: string | null }) {
  if (value === null)
    return (
      <Text span c="dimmed" fs="italic" size="xs">
        NULL
      </Text>
    );
  if (value.length <= CELL_LENGTH) return <span style={{ whiteSpace: 'pre' }}>{value}</span>;
  return (
    <details>
      <summary style={{ whiteSpace: 'nowrap', cursor: 'pointer' }}>
        {value.slice(0, CELL_LENGTH / 2)}…
      </summary>
      <div className="name" style={{ whiteSpace: 'pre-wrap' }}>
        {value}
      </div>
    </details>
  );
}

function CopyLink({ timeZone }: { readonly timeZone: string }) {
  // Without HTTPS, only localhost has a clipboard.
  const { copy, copied, error } = useClipboard();
  const link = new URL(location.href);
  link.searchParams.set('tz', timeZone);
  const isTooLong = link.href.length > MAX_LINK_LENGTH;
  return (
    <Button
      variant="default"
      size="xs"
      disabled={isTooLong}
      leftSection={copied ? <Check size={14} /> : <Link2 size={14} />}
      onClick={() => copy(link.href)}
    >
      {isTooLong ? t.tooLong : error ? t.copyFailed : copied ? t.copied : t.copyLink}
    </Button>
  );
}

function ExportMenu({ result }: { readonly result: QueryResult }) {
  const download = (format: ExportFormat): void => {
    const { name, text } = exportResult(result, format);
    const href = URL.createObjectURL(new Blob([text]));
    Object.assign(document.createElement('a'), { href, download: name }).click();
    URL.revokeObjectURL(href);
  };
  return (
    <Menu position="bottom-end" withInitialFocusPlaceholder={false}>
      <Menu.Target>
        <Button variant="default" size="xs" leftSection={<Download size={14} />}>
          {t.export}
        </Button>
      </Menu.Target>
      <Menu.Dropdown>
        {result.notices.length > 0 && (
          <Menu.Label c="var(--mantine-color-yellow-text)">{t.inexact}</Menu.Label>
        )}
        {Object.entries(t.formats).map(([format, label]) => (
          <Menu.Item key={format} onClick={() => download(format as ExportFormat)}>
            {label}
          </Menu.Item>
        ))}
      </Menu.Dropdown>
    </Menu>
  );
}
