// SCRAM users, with the actions that create them, change their passwords and delete them.
//
// Invariant: a password is never part of a URL or of the CLI equivalent. The CLI prompts for it.
import { Anchor, Badge, Group, NativeSelect, Text, TextInput } from '@mantine/core';
import { Plus, UserRound } from 'lucide-react';
import { useState } from 'react';
import { Link } from 'wouter';
import type { User } from '../../../src/api/security/security-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionButton, ActionDialog } from '../../components/action.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { EmptyState } from '../../components/states.tsx';
import { path, request, withQuery } from '../../data/api.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    title: 'Users',
    name: 'Name',
    mechanism: 'Mechanism',
    mechanismHelp: 'The client must use the same SASL mechanism.',
    acls: 'ACLs',
    none: 'No users',
    noneDetail:
      'A user authenticates with a SCRAM password on a SASL listener. Users of certificates and OAuth tokens are not listed here.',
    create: 'Create user',
    created: (name: string) => `Created user ${name}`,
    password: 'Password',
    repeat: 'Repeat the password',
    differs: 'The passwords differ.',
    change: 'Change password',
    changeTitle: (name: string) => `Change the password of ${name}`,
    changeWarning: 'Clients need the new password the next time they authenticate.',
    changed: 'Changed the password',
    remove: 'Delete',
    removeTitle: 'Delete user',
    removeWarning: 'The user can no longer authenticate. Its ACLs and its open connections remain.',
    removed: (name: string) => `Deleted user ${name}`,
  },
  ko: {
    title: '사용자',
    name: '이름',
    mechanism: '메커니즘',
    mechanismHelp: '클라이언트도 같은 SASL 메커니즘을 사용해야 합니다.',
    acls: 'ACL',
    none: '사용자가 없습니다',
    noneDetail:
      '사용자는 SASL 리스너에서 SCRAM 비밀번호로 인증합니다. 인증서나 OAuth 토큰을 쓰는 사용자는 여기에 표시되지 않습니다.',
    create: '사용자 만들기',
    created: (name) => `사용자 ${name}을(를) 만들었습니다`,
    password: '비밀번호',
    repeat: '비밀번호 확인',
    differs: '비밀번호가 일치하지 않습니다.',
    change: '비밀번호 변경',
    changeTitle: (name) => `${name}의 비밀번호 변경`,
    changeWarning: '클라이언트는 다음 인증부터 새 비밀번호를 사용해야 합니다.',
    changed: '비밀번호를 변경했습니다',
    remove: '삭제',
    removeTitle: '사용자 삭제',
    removeWarning: '이 사용자는 더 이상 인증할 수 없습니다. ACL과 이미 열린 연결은 유지됩니다.',
    removed: (name) => `사용자 ${name}을(를) 삭제했습니다`,
  },
});

const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256'];

const COLUMNS: readonly Column<User>[] = [
  {
    title: t.name,
    sort: 'name',
    cell: ({ name }) => (
      <Text fw={500} size="sm" className="name">
        {name}
      </Text>
    ),
  },
  {
    title: t.mechanism,
    secondary: true,
    cell: ({ mechanisms }) => (
      <Group gap={4}>
        {mechanisms.map((mechanism) => (
          <Badge key={mechanism} color="gray">
            {mechanism}
          </Badge>
        ))}
      </Group>
    ),
  },
  {
    title: '',
    cell: (user) => (
      <Group gap="xs" justify="flex-end">
        <Anchor
          component={Link}
          size="xs"
          href={withQuery('/security/acls', { search: `User:${user.name}` })}
        >
          {t.acls}
        </Anchor>
        <ActionButton
          label={t.change}
          size="compact-xs"
          dialog={(close) => <UserForm existing={user} close={close} />}
        />
        <ActionButton
          label={t.remove}
          size="compact-xs"
          dialog={(close) => (
            <ActionDialog
              title={t.removeTitle}
              submit={t.removeTitle}
              warning={t.removeWarning}
              confirmName={user.name}
              cli={moldauCommand('users', 'remove', operands(user.name))}
              run={() => request('DELETE', path`/users/${user.name}`)}
              done={t.removed(user.name)}
              close={close}
            />
          )}
        />
      </Group>
    ),
  },
];

export function Users() {
  return (
    <ListTable
      label={t.title}
      url="/users"
      columns={COLUMNS}
      rowKey={({ name }) => name}
      filters={
        <ActionButton
          label={t.create}
          icon={Plus}
          variant="filled"
          ml="auto"
          dialog={(close) => <UserForm close={close} />}
        />
      }
      empty={<EmptyState icon={UserRound} title={t.none} description={t.noneDetail} />}
    />
  );
}

/** Creates a user, or changes the password of an existing one. */
function UserForm({ existing, close }: { readonly existing?: User; readonly close: () => void }) {
  const [name, setName] = useState(existing?.name ?? '');
  const [mechanism, setMechanism] = useState(MECHANISMS[0]!);
  const [password, setPassword] = useState('');
  const [repeated, setRepeated] = useState('');
  const action =
    existing === undefined
      ? {
          title: t.create,
          submit: t.create,
          done: t.created(name),
          run: () => request('POST', '/users', { name, password, mechanism }),
        }
      : {
          title: t.changeTitle(name),
          submit: t.change,
          warning: t.changeWarning,
          done: t.changed,
          run: () => request('PUT', path`/users/${name}/password`, { password }),
        };
  const commands = (existing?.mechanisms ?? [mechanism]).map((each) =>
    moldauCommand('users', 'set', operands(name || 'NAME'), '--mechanism', each),
  );
  return (
    <ActionDialog
      {...action}
      cli={commands.join('\n')}
      isValid={name !== '' && password !== '' && password === repeated}
      close={close}
    >
      {existing === undefined && (
        <>
          <TextInput
            label={t.name}
            value={name}
            onChange={(event) => setName(event.currentTarget.value)}
            autoComplete="off"
            data-autofocus
          />
          <NativeSelect
            label={t.mechanism}
            description={t.mechanismHelp}
            data={MECHANISMS}
            value={mechanism}
            onChange={(event) => setMechanism(event.currentTarget.value)}
          />
        </>
      )}
      <TextInput
        type="password"
        label={t.password}
        autoComplete="new-password"
        onChange={(event) => setPassword(event.currentTarget.value)}
        data-autofocus={existing !== undefined || undefined}
      />
      <TextInput
        type="password"
        label={t.repeat}
        autoComplete="new-password"
        error={!password.startsWith(repeated) && t.differs}
        onChange={(event) => setRepeated(event.currentTarget.value)}
      />
    </ActionDialog>
  );
}
