// The state of a connector or of one of its tasks.
import { Badge, type BadgeProps } from '@mantine/core';
import { defineMessages } from '../i18n/locale.ts';

const LABELS: Readonly<Record<string, string>> = defineMessages({
  en: {
    RUNNING: 'Running',
    PAUSED: 'Paused',
    STOPPED: 'Stopped',
    FAILED: 'Failed',
    STALLED: 'Stalled',
    NEVER_COMMITTED: 'Never committed',
    NOT_COMMITTING: 'Not committing',
    RESTARTING: 'Restarting',
    UNASSIGNED: 'Unassigned',
  },
  ko: {
    RUNNING: '실행 중',
    PAUSED: '일시 정지됨',
    STOPPED: '중지됨',
    FAILED: '실패',
    STALLED: '정체됨',
    NEVER_COMMITTED: '커밋한 적 없음',
    NOT_COMMITTING: '커밋 없음',
    RESTARTING: '재시작 중',
    UNASSIGNED: '미할당',
  },
});

const COLORS: Readonly<Record<string, string>> = {
  RUNNING: 'green',
  FAILED: 'red',
  STALLED: 'red',
  NEVER_COMMITTED: 'yellow',
  NOT_COMMITTING: 'yellow',
  PAUSED: 'yellow',
};

export function ConnectorBadge({ state, ...props }: { readonly state: string } & BadgeProps) {
  return (
    <Badge color={COLORS[state] ?? 'gray'} {...props}>
      {LABELS[state] ?? state}
    </Badge>
  );
}
