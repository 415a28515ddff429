// Creates or edits a connector. The fields come from the plugin's config definitions, and the worker
// validates the values.
//
// Invariants:
// - The CLI equivalent contains no value that the form treats as a secret.
// - A config that fails the validation is saved only after the user has seen the errors.
// - A source is saved only after the user has seen what it will publish.
import { Alert, Button, Group, NativeSelect, SimpleGrid, Text, Textarea, TextInput } from '@mantine/core';
import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { useLocation } from 'wouter';
import type {
  ConfigDefinition,
  Connector,
  Plugin,
  Validation,
} from '../../../src/api/connectors/connector-contract.ts';
import { maskConfig } from '../../../src/api/connectors/connector-secrets.ts';
import { findDatabaseUrl, parsePastedConfig } from '../../../src/api/connectors/pasted-config.ts';
import { ActionDialog } from '../../components/action.tsx';
import { path, request, RequestError, useApi } from '../../data/api.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    create: 'Create connector',
    edit: (name: string) => `Edit ${name}`,
    save: 'Save',
    saved: (name: string) => `Saved connector ${name}`,
    editWarning: 'Saving restarts the tasks of this connector.',
    name: 'Name',
    plugin: 'Plugin',
    choose: 'Choose a plugin',
    sink: 'Sinks: from topics to another system',
    source: 'Sources: from another system to topics',
    more: 'More configs',
    moreHelp: (count: number) => `Search the ${count} other configs of this plugin, or enter any name.`,
    add: 'Add',
    default: (value: string) => `Default: ${value}`,
    validate: 'Validate',
    valid: 'The worker accepts this config.',
    fieldError: (message: string, _isMissing: boolean) => message,
    invalid: 'The connector would not work with the marked fields.',
    anyway: 'Save anyway',
    publishes: 'The source will publish these columns',
    review: 'Check the listed columns, and then submit the form again.',
    paste: 'Paste a config',
    pasteHelp:
      "A connector's JSON, or a PostgreSQL URL such as the value of DATABASE_URL. It fills in the form.",
    unreadable: 'This is neither a JSON object of configs nor a PostgreSQL URL.',
    secrets: 'Replace each ******** with its secret.',
  },
  ko: {
    create: '커넥터 만들기',
    edit: (name) => `${name} 편집`,
    save: '저장',
    saved: (name) => `커넥터 ${name}을(를) 저장했습니다`,
    editWarning: '저장하면 이 커넥터의 태스크가 재시작됩니다.',
    name: '이름',
    plugin: '플러그인',
    choose: '플러그인을 선택하세요',
    sink: '싱크: 토픽에서 다른 시스템으로',
    source: '소스: 다른 시스템에서 토픽으로',
    more: '추가 설정',
    moreHelp: (count) => `이 플러그인의 나머지 설정 ${count}개를 검색하거나 이름을 직접 입력하세요.`,
    add: '추가',
    default: (value) => `기본값: ${value}`,
    validate: '검증',
    valid: '워커가 이 설정을 허용합니다.',
    fieldError: (message, isMissing) =>
      isMissing ? '필수 항목입니다. 값을 입력하세요.' : `이 값으로는 동작하지 않습니다. (원문: ${message})`,
    invalid: '표시된 항목 때문에 커넥터가 동작하지 않습니다.',
    anyway: '그래도 저장',
    publishes: '소스가 다음 열을 게시합니다',
    review: '나열된 열을 확인한 다음 양식을 다시 제출하세요.',
    paste: '설정 붙여넣기',
    pasteHelp: '커넥터 JSON이나 DATABASE_URL 값 같은 PostgreSQL URL을 붙여 넣으면 양식이 채워집니다.',
    unreadable: '설정을 담은 JSON 객체나 PostgreSQL URL이 아닙니다.',
    secrets: '각 ********를 실제 비밀 값으로 바꾸세요.',
  },
});

/** The configs that have their own fields at the top of the form. */
const IDENTITY = ['name', 'connector.class'];

/** Removes the package from a Java class name. */
export const shortPluginName = (plugin: string): string => plugin.slice(plugin.lastIndexOf('.') + 1);

export function ConnectorForm({
  existing,
  close,
}: {
  readonly existing?: Connector;
  readonly close: () => void;
}) {
  const [, navigate] = useLocation();
  const [name, setName] = useState(existing?.name ?? '');
  const [plugin, setPlugin] = useState(existing?.plugin ?? '');
  const [values, setValues] = useState<Readonly<Record<string, string>>>(existing?.config ?? {});
  const [keptEmpty, setKeptEmpty] = useState(values);
  const plugins =
    useApi<{ items: Plugin[] }>('/connector-plugins', {}, { interval: false }).data?.items ?? [];
  const definitionQuery = useApi<{ items: ConfigDefinition[] }>(
    path`/connector-plugins/${plugin}`,
    {},
    { interval: false, enabled: plugin !== '' },
  );
  const definitions = definitionQuery.data?.items ?? [];
  // An empty field selects the default, unless the stored or pasted value was empty.
  const entered = Object.entries(values).filter(([key, value]) => value !== '' || keptEmpty[key] === '');
  const config = { ...Object.fromEntries(entered), name, 'connector.class': plugin };
  const masked = maskConfig(config, definitions);

  const validation = useMutation<Validation, RequestError, string>({
    // The argument only identifies the config that was validated.
    mutationFn: () => request('POST', path`/connector-plugins/${plugin}/validate`, { config }),
    // An invalid config gets a field, which stays until the dialog closes.
    onSuccess: ({ errors }) =>
      setValues((current) => ({
        ...Object.fromEntries(errors.map((error) => [error.name, ''])),
        ...current,
      })),
  });
  const errorOf = (key: string): string | undefined =>
    validation.data?.errors.flatMap((error) => (error.name === key ? error.message : [])).join(' ') ||
    undefined;
  const fingerprint = JSON.stringify(config);
  const verdict = validation.variables === fingerprint && !validation.isPending ? validation : undefined;
  const isValidated = verdict?.data?.errors.length === 0;
  const published = verdict?.data?.publishes ?? [];
  const save = async (): Promise<unknown> => {
    if (verdict === undefined) {
      const { errors, publishes = [] } = await validation.mutateAsync(fingerprint);
      if (errors.length + publishes.length > 0)
        throw new RequestError(400, 'INVALID_CONNECTOR', errors.length > 0 ? t.invalid : t.review);
    }
    return existing === undefined
      ? request('POST', '/connectors', { name, config })
      : request('PUT', path`/connectors/${name}/config`, { config });
  };
  /** Returns false if the text is not a config. */
  const fillIn = (text: string): boolean => {
    const url = findDatabaseUrl(text);
    const pasted = parsePastedConfig(text);
    if (url !== undefined) {
      if (plugin === '' && plugins.some((each) => each.name === 'postgres')) setPlugin('postgres');
      setValues({ ...values, 'connection.url': url });
    } else if (pasted !== undefined) {
      if (existing === undefined) setName(pasted.name ?? name);
      setPlugin(pasted.plugin ?? plugin);
      setKeptEmpty(pasted.values);
      setValues(pasted.values);
    } else return false;
    validation.reset();
    return true;
  };

  const isSink = plugins.some((each) => each.name === plugin && each.type === 'sink');
  const suggested = [
    ...definitions.filter((each) => each.required),
    ...definitions.filter((each) => each.important && each.type !== 'PASSWORD'),
    // A password follows its user name.
    ...definitions.filter((each) => each.important),
  ].map((each) => each.name);
  const shown = [...new Set([...(isSink ? ['topics'] : []), ...suggested, ...Object.keys(values)])].filter(
    (key) => !IDENTITY.includes(key),
  );
  const others = [...new Set(definitions.map((each) => each.name))].filter(
    (key) => !shown.includes(key) && !IDENTITY.includes(key),
  );
  const hasSecrets = Object.values(masked).includes('********');
  // The worker resolves the placeholders of this form, so `moldau apply` must leave them.
  const json = JSON.stringify({ connectors: { [name]: masked } }, null, 2)
    .split('${')
    .join('$${');
  return (
    <ActionDialog
      title={existing === undefined ? t.create : t.edit(name)}
      submit={verdict !== undefined && !isValidated ? t.anyway : existing === undefined ? t.create : t.save}
      warning={existing && t.editWarning}
      size="xl"
      cli={`${hasSecrets ? `# ${t.secrets}\n` : ''}moldau apply -f - <<'EOF'\n${json}\nEOF`}
      run={save}
      isValid={name !== '' && plugin !== ''}
      done={t.saved(name)}
      onDone={() => navigate(path`/connectors/${name.trim()}`)}
      close={close}
    >
      <PasteField fillIn={fillIn} />
      {existing === undefined && (
        <SimpleGrid cols={{ base: 1, sm: 2 }}>
          <TextInput
            label={t.name}
            value={name}
            error={errorOf('name')}
            onChange={(event) => setName(event.currentTarget.value)}
            data-autofocus
          />
          <NativeSelect
            label={t.plugin}
            value={plugin}
            onChange={(event) => {
              setPlugin(event.currentTarget.value);
              // A pasted URL selects the PostgreSQL sink, but can be meant for the source.
              const { 'connection.url': url = '' } = values;
              setValues(
                /postgres/.test(event.currentTarget.value) && /^(?:jdbc:)?postgres/.test(url)
                  ? { 'connection.url': url }
                  : {},
              );
              setKeptEmpty({});
              validation.reset();
            }}
            data={[
              { value: '', label: t.choose, disabled: true },
              // A pasted config can name a plugin by an alias.
              ...(plugin === '' || plugins.some((each) => each.name === plugin)
                ? []
                : [{ value: plugin, label: shortPluginName(plugin) }]),
              ...(['sink', 'source'] as const).map((type) => ({
                group: t[type],
                items: plugins
                  .filter((each) => each.type === type)
                  .map((each) => ({ value: each.name, label: shortPluginName(each.name) })),
              })),
            ]}
          />
        </SimpleGrid>
      )}
      {shown.map((key) => (
        <ConfigField
          key={key}
          name={key}
          definition={definitions.find((each) => each.name === key)}
          value={values[key] ?? ''}
          error={errorOf(key)}
          onChange={(value) => setValues({ ...values, [key]: value })}
        />
      ))}
      {plugin !== '' && (
        <>
          <ConfigPicker names={others} onPick={(key) => setValues({ ...values, [key]: values[key] ?? '' })} />
          {[definitionQuery.error?.message, validation.error?.message, errorOf('connector.class')].map(
            (message, index) =>
              message && (
                <Alert key={index} color="red" className="name">
                  {message}
                </Alert>
              ),
          )}
          {published.length > 0 && (
            <Alert title={t.publishes} className="name">
              {published.map((line) => (
                <div key={line}>{line}</div>
              ))}
            </Alert>
          )}
          <Group gap="sm">
            <Button
              variant="default"
              loading={validation.isPending}
              onClick={() => validation.mutate(fingerprint)}
            >
              {t.validate}
            </Button>
            <Text size="sm" role="status" c={isValidated ? 'green' : 'red'}>
              {verdict?.data && (isValidated ? t.valid : t.invalid)}
            </Text>
          </Group>
        </>
      )}
    </ActionDialog>
  );
}

/** The text disappears once it has been read, because it can contain secrets. */
function PasteField({ fillIn }: { readonly fillIn: (text: string) => boolean }) {
  const [text, setText] = useState('');
  return (
    <Textarea
      label={t.paste}
      description={t.pasteHelp}
      rows={text === '' ? 1 : 4}
      spellCheck={false}
      value={text}
      error={text.trim() !== '' && t.unreadable}
      onChange={({ currentTarget: { value }, nativeEvent }) => {
        // A URL that is being typed is valid long before it is complete.
        const isTyped = (nativeEvent as InputEvent).data?.length === 1;
        setText(!isTyped && fillIn(value) ? '' : value);
      }}
      onBlur={() => fillIn(text) && setText('')}
    />
  );
}

interface ConfigFieldProps {
  readonly name: string;
  /** Undefined for a config that the plugin does not declare, such as a converter's. */
  readonly definition: ConfigDefinition | undefined;
  readonly value: string;
  readonly error: string | undefined;
  readonly onChange: (value: string) => void;
}

function ConfigField({ name, definition, value, error, onChange }: ConfigFieldProps) {
  const placeholder = definition?.defaultValue ? t.default(definition.defaultValue) : undefined;
  const field = {
    label: name,
    description: definition?.documentation,
    withAsterisk: definition?.required,
    className: 'name',
    value,
    error: error && t.fieldError(error, value === '' && definition?.required === true),
    onChange: (event: { currentTarget: { value: string } }) => onChange(event.currentTarget.value),
  };
  if (definition?.type === 'BOOLEAN' && ['', 'true', 'false'].includes(value))
    return <NativeSelect {...field} data={[{ value: '', label: placeholder ?? '–' }, 'true', 'false']} />;
  if (definition?.type === 'PASSWORD')
    return <TextInput {...field} type="password" autoComplete="new-password" />;
  // A text area keeps the line breaks of a query or a certificate.
  return (
    <Textarea
      {...field}
      placeholder={placeholder}
      rows={Math.min(value.split('\n').length, 8)}
      spellCheck={false}
    />
  );
}

function ConfigPicker({
  names,
  onPick,
}: {
  readonly names: string[];
  readonly onPick: (name: string) => void;
}) {
  const [text, setText] = useState('');
  const pick = (): void => {
    if (text.trim() !== '') onPick(text.trim());
    setText('');
  };
  return (
    <Group gap="xs" align="flex-end" wrap="nowrap">
      <TextInput
        label={t.more}
        description={t.moreHelp(names.length)}
        flex={1}
        list="connector-configs"
        value={text}
        onChange={(event) => setText(event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key !== 'Enter') return;
          // Enter would submit the dialog.
          event.preventDefault();
          pick();
        }}
      />
      <datalist id="connector-configs">
        {names.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <Button variant="default" onClick={pick}>
        {t.add}
      </Button>
    </Group>
  );
}
