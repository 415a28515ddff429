// The login page. It replaces the console at whatever URL was requested, so a login returns to that URL.
import { Alert, Button, Center, Divider, Group, Paper, Stack, Text, TextInput, Title } from '@mantine/core';
import { useDocumentTitle } from '@mantine/hooks';
import { useMutation } from '@tanstack/react-query';
import { KeyRound } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import type { LoginFailure, LoginMethods } from '../../src/api/session/session-contract.ts';
import { Loaded } from '../components/states.tsx';
import { API_PREFIX, request, type RequestError, useApi, withQuery } from '../data/api.ts';
import { defineMessages } from '../i18n/locale.ts';

const t = defineMessages({
  en: {
    title: 'Log in to Moldau',
    subtitle: 'The console acts as your Kafka user, so your ACLs apply.',
    ended: 'Your session has ended. Log in again to continue on the same page.',
    user: 'User name',
    password: 'Password',
    submit: 'Log in',
    or: 'or',
    sso: 'Log in with single sign-on',
    wrong: 'The user name or password is wrong.',
    tooMany: 'There were too many attempts. Wait a moment and retry.',
    outage: 'The cluster is not responding. Retry in a moment.',
    noMethod: 'This cluster accepts no passwords, and single sign-on is not configured for the console.',
    unencrypted: 'This connection is not encrypted. Others on the network can read your password.',
    expired: 'The login took too long, or it was started in another browser. Log in again.',
    provider: "The identity provider did not complete the login. The server's log has the reason.",
    rejected:
      "The cluster rejected the access token. An administrator must check the token's issuer and audience.",
  },
  ko: {
    title: 'Moldau에 로그인',
    subtitle: '콘솔은 로그인한 Kafka 사용자의 권한(ACL)으로 동작합니다.',
    ended: '세션이 만료되었습니다. 다시 로그인하면 보던 페이지로 돌아갑니다.',
    user: '사용자 이름',
    password: '비밀번호',
    submit: '로그인',
    or: '또는',
    sso: 'SSO로 로그인',
    wrong: '사용자 이름 또는 비밀번호가 올바르지 않습니다.',
    tooMany: '시도 횟수가 너무 많습니다. 잠시 후 다시 시도하세요.',
    outage: '클러스터가 응답하지 않습니다. 잠시 후 다시 시도하세요.',
    noMethod: '이 클러스터는 비밀번호 로그인을 지원하지 않으며, 콘솔에 SSO도 설정되어 있지 않습니다.',
    unencrypted: '암호화되지 않은 연결입니다. 같은 네트워크의 다른 사람이 비밀번호를 볼 수 있습니다.',
    expired: '로그인 시간이 초과되었거나 다른 브라우저에서 시작된 로그인입니다. 다시 로그인하세요.',
    provider: 'ID 공급자가 로그인을 완료하지 못했습니다. 원인은 서버 로그에서 확인할 수 있습니다.',
    rejected: '클러스터가 액세스 토큰을 거부했습니다. 관리자가 토큰의 issuer와 audience를 확인해야 합니다.',
  },
});

const FAILURES: readonly LoginFailure[] = ['expired', 'provider', 'rejected'];

interface LoginProps {
  /** True if the user was logged in on this page before. */
  readonly hasEnded: boolean;
  readonly logo: ReactNode;
  readonly preferences: ReactNode;
}

export default function Login({ hasEnded, logo, preferences }: LoginProps) {
  const methods = useApi<LoginMethods>('/login', {}, { interval: false });
  const failure = FAILURES.find((each) => each === new URLSearchParams(location.search).get('loginError'));
  useDocumentTitle(t.title);
  return (
    <Center component="main" mih="100dvh" p="md">
      <Group gap="xs" pos="absolute" top={11} right={16}>
        {preferences}
      </Group>
      <Paper withBorder p="xl" w="100%" maw={400}>
        <Stack gap="md">
          <Stack align="center" gap={6} ta="center">
            {logo}
            <Title order={1}>{t.title}</Title>
            <Text c="dimmed" size="sm">
              {t.subtitle}
            </Text>
          </Stack>
          {failure !== undefined && <Alert color="red">{t[failure]}</Alert>}
          {hasEnded && <Alert>{t.ended}</Alert>}
          <Loaded query={methods}>
            {({ password, oidc }) => (
              <>
                {oidc && (
                  <Button
                    component="a"
                    href={withQuery(`${API_PREFIX}/login/oidc`, { next: returnUrl() })}
                    variant={password ? 'default' : 'filled'}
                    leftSection={<KeyRound size={16} />}
                  >
                    {t.sso}
                  </Button>
                )}
                {oidc && password && <Divider label={t.or} />}
                {password && <PasswordForm />}
                {!oidc && !password && <Alert color="yellow">{t.noMethod}</Alert>}
              </>
            )}
          </Loaded>
        </Stack>
      </Paper>
    </Center>
  );
}

function describeError(error: RequestError): string {
  if (error.status === 401) return t.wrong;
  if (error.status === 429) return t.tooMany;
  return error.isOutage ? t.outage : error.message;
}

function PasswordForm() {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  const login = useMutation<unknown, RequestError>({
    mutationFn: () => request('POST', '/login', { user, password }),
    // Loading the page again discards everything that the previous user has seen.
    onSuccess: () => {
      history.replaceState(null, '', returnUrl());
      location.reload();
    },
  });
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        login.mutate();
      }}
    >
      <Stack gap="sm">
        {!isSecureContext && <Alert color="yellow">{t.unencrypted}</Alert>}
        <TextInput
          label={t.user}
          name="username"
          autoComplete="username"
          autoCapitalize="none"
          spellCheck={false}
          autoFocus
          required
          withAsterisk={false}
          value={user}
          onChange={(event) => setUser(event.currentTarget.value)}
        />
        <TextInput
          label={t.password}
          name="password"
          type="password"
          autoComplete="current-password"
          required
          withAsterisk={false}
          value={password}
          onChange={(event) => setPassword(event.currentTarget.value)}
        />
        {login.error !== null && <Alert color="red">{describeError(login.error)}</Alert>}
        <Button type="submit" mt={4} loading={login.isPending || login.isSuccess}>
          {t.submit}
        </Button>
      </Stack>
    </form>
  );
}

/** The current URL without the error of an earlier login. */
function returnUrl(): string {
  const url = new URL(location.href);
  url.searchParams.delete('loginError');
  return `${url.pathname.replace(/^\/+/, '/')}${url.search}`;
}
