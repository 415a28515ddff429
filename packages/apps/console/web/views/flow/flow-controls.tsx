// The controls and labels that both data flow views use.
import { Badge, Button, Paper, SimpleGrid, Text, TextInput } from '@mantine/core';
import { Pause, Play, Search } from 'lucide-react';
import type { FlowGroup } from '../../../src/api/flow/flow-contract.ts';
import { useUrlState } from '../../data/url-state.ts';
import { formatCompact } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    pause: 'Pause',
    resume: 'Resume',
    current: 'Keeping up',
    behind: 'Behind',
    stalled: 'Stalled',
    uncommitted: 'Never committed',
    stopped: 'Stopped',
    unknown: 'Reading',
    lag: 'lag',
  },
  ko: {
    pause: '일시 정지',
    resume: '재개',
    current: '정상',
    behind: '뒤처짐',
    stalled: '정체됨',
    uncommitted: '커밋한 적 없음',
    stopped: '중지됨',
    unknown: '읽는 중',
    lag: '랙',
  },
});

const PROGRESS_COLORS = {
  current: 'green',
  behind: 'yellow',
  stalled: 'red',
  uncommitted: 'yellow',
  stopped: 'gray',
  unknown: 'river',
};

export const formatLag = (lag: number | null): string => `${t.lag} ${formatCompact(lag)}`;

export function ProgressBadge({ group: { progress } }: { readonly group: FlowGroup }) {
  return (
    <Badge color={PROGRESS_COLORS[progress]} size="sm" px={6}>
      {t[progress]}
    </Badge>
  );
}

export function PauseButton({
  isPaused,
  toggle,
}: {
  readonly isPaused: boolean;
  readonly toggle: () => void;
}) {
  const Icon = isPaused ? Play : Pause;
  return (
    <Button variant="default" leftSection={<Icon size={15} />} onClick={() => toggle()}>
      {isPaused ? t.resume : t.pause}
    </Button>
  );
}

/** Edits the URL's `search` parameter. */
export function SearchField({ label, disabled }: { readonly label: string; readonly disabled: boolean }) {
  const [{ search }, update] = useUrlState({ search: '', groupPage: '1' });
  return (
    <TextInput
      type="search"
      aria-label={label}
      placeholder={label}
      leftSection={<Search size={15} />}
      flex="1 1 200px"
      maw={360}
      maxLength={300}
      disabled={disabled}
      // The field is uncontrolled, because the URL changes asynchronously and would move the cursor.
      defaultValue={search}
      onChange={(event) => update({ search: event.currentTarget.value, groupPage: '1' })}
      data-search
    />
  );
}

/** Short explanations for a reader who is new to Kafka, as pairs of title and text. */
export function Captions({ items }: { readonly items: readonly (readonly string[])[] }) {
  return (
    <SimpleGrid cols={{ base: 1, sm: 3 }} spacing="sm">
      {items.map(([title, text]) => (
        <Paper key={title} px="md" py="sm">
          <Text size="sm" fw={600}>
            {title}
          </Text>
          <Text size="xs" c="dimmed" mt={2}>
            {text}
          </Text>
        </Paper>
      ))}
    </SimpleGrid>
  );
}
