// The loading, empty and error states that all views share.
import { Button, Code, Skeleton, Stack, Text, ThemeIcon } from '@mantine/core';
import { CircleAlert, CircleSlash, Inbox, Lock, type LucideIcon, SearchX, Unplug } from 'lucide-react';
import type { ReactNode } from 'react';
import type { ApiQuery, RequestError } from '../data/api.ts';
import { defineMessages } from '../i18n/locale.ts';

const t = defineMessages({
  en: {
    loading: 'Loading',
    outage: 'The cluster is not responding',
    outageDetail: 'This page updates as soon as the connection is back.',
    forbidden: 'You do not have permission',
    notFound: 'Not found',
    unsupported: 'Not available on this cluster',
    failed: 'The request failed',
    retry: 'Retry',
  },
  ko: {
    loading: '불러오는 중',
    outage: '클러스터가 응답하지 않습니다',
    outageDetail: '연결이 복구되면 이 페이지가 자동으로 갱신됩니다.',
    forbidden: '권한이 없습니다',
    notFound: '찾을 수 없습니다',
    unsupported: '이 클러스터에서는 사용할 수 없습니다',
    failed: '요청이 실패했습니다',
    retry: '다시 시도',
  },
});

export function LoadingState() {
  return (
    <Stack gap="sm" p="md" role="status" aria-busy aria-label={t.loading}>
      {['60%', '100%', '100%', '85%'].map((width, row) => (
        <Skeleton key={row} height={22} width={width} />
      ))}
    </Stack>
  );
}

interface EmptyStateProps {
  readonly icon?: LucideIcon;
  readonly color?: string;
  readonly title: string;
  readonly description?: ReactNode;
  /** What the user can do next, such as a button. */
  readonly children?: ReactNode;
}

export function EmptyState({
  icon: Icon = Inbox,
  color = 'gray',
  title,
  description,
  children,
}: EmptyStateProps) {
  return (
    <Stack align="center" gap={6} px="md" py={40} ta="center">
      <ThemeIcon variant="light" color={color} size={44} radius="xl" mb={4}>
        <Icon size={22} />
      </ThemeIcon>
      <Text fw={600}>{title}</Text>
      {description && (
        <Text c="dimmed" size="sm" maw={520} component="div" className="name" mb={6}>
          {description}
        </Text>
      )}
      {children}
    </Stack>
  );
}

const ERRORS_BY_STATUS: Readonly<Record<number, EmptyStateProps>> = {
  403: { icon: Lock, title: t.forbidden },
  404: { icon: SearchX, title: t.notFound },
  501: { icon: CircleSlash, title: t.unsupported },
};

export function ErrorState({ error, retry }: { readonly error: RequestError; readonly retry: () => void }) {
  const expected = ERRORS_BY_STATUS[error.status];
  const state = error.isOutage
    ? { icon: Unplug, color: 'red', title: t.outage, description: t.outageDetail }
    : { description: error.message, ...(expected ?? { icon: CircleAlert, color: 'red', title: t.failed }) };
  return (
    <div role="alert">
      <EmptyState {...state}>
        <Code>{error.code}</Code>
        {expected === undefined && (
          <Button variant="default" size="xs" mt={6} onClick={retry}>
            {t.retry}
          </Button>
        )}
      </EmptyState>
    </div>
  );
}

interface LoadedProps<Result> {
  readonly query: ApiQuery<Result>;
  readonly children: (result: Result) => ReactNode;
}

/**
 * Renders a query's result, or its loading or error state. During an outage, the last result stays visible
 * and the shell shows a warning.
 */
export function Loaded<Result>({ query, children }: LoadedProps<Result>) {
  const { data, error } = query;
  if (error !== null && (data === undefined || !error.isOutage))
    return <ErrorState error={error} retry={() => void query.refetch()} />;
  return data === undefined ? <LoadingState /> : children(data);
}
