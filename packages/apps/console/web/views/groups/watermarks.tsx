// The watermark of each task of a @moldau/streams application, and the partition that holds it back.
import { Text } from '@mantine/core';
import type { TaskWatermark } from '../../../src/api/groups/group-contract.ts';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { EmptyState } from '../../components/states.tsx';
import { formatDuration, formatTime } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    explanation:
      'A watermark is the event time that a task has reached. Windows close when it passes them. ' +
      "The values are those of each task's last commit.",
    task: 'Task',
    watermark: 'Watermark',
    age: 'Age',
    heldBy: 'Held back by',
    empty: 'No task has committed a watermark yet',
  },
  ko: {
    explanation:
      '워터마크는 태스크가 도달한 이벤트 시간입니다. 워터마크가 지나가면 윈도가 닫힙니다. ' +
      '각 태스크가 마지막으로 커밋한 값입니다.',
    task: '태스크',
    watermark: '워터마크',
    age: '경과 시간',
    heldBy: '기다리는 입력',
    empty: '아직 워터마크를 커밋한 태스크가 없습니다',
  },
});

const COLUMNS: readonly Column<TaskWatermark>[] = [
  { title: t.task, sort: 'task', cell: (row) => <span className="name">{taskOf(row)}</span> },
  { title: t.watermark, sort: 'watermark', secondary: true, cell: ({ watermark }) => formatTime(watermark) },
  {
    title: t.age,
    numeric: true,
    cell: ({ watermark }) => formatDuration(watermark === null ? null : Math.max(0, Date.now() - watermark)),
  },
  { title: t.heldBy, sort: 'heldBy', cell: ({ heldBy }) => <span className="name">{heldBy ?? '–'}</span> },
];

export function Watermarks({ url, label }: { readonly url: string; readonly label: string }) {
  return (
    <>
      <Text size="sm" c="dimmed">
        {t.explanation}
      </Text>
      <ListTable
        label={label}
        url={url}
        columns={COLUMNS}
        rowKey={taskOf}
        empty={<EmptyState title={t.empty} />}
      />
    </>
  );
}

function taskOf({ topic, partition }: TaskWatermark): string {
  return `${topic}-${partition}`;
}
