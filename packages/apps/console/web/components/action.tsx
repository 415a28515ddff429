// The button and the dialog for every action that changes something.
//
// Invariants:
// - The dialog shows the action's CLI equivalent.
// - A destructive action stays disabled until the user has typed the resource's name.
// - After an action, every visible query is refreshed.
import {
  Alert,
  Button,
  type ButtonProps,
  Group,
  Modal,
  Stack,
  Text,
  TextInput,
  Tooltip,
} from '@mantine/core';
import { notifications } from '@mantine/notifications';
import { useMutation } from '@tanstack/react-query';
import { CircleAlert, type LucideIcon, TriangleAlert } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { queryClient, type RequestError } from '../data/api.ts';
import { useSession } from '../data/session.ts';
import { defineMessages } from '../i18n/locale.ts';
import { CliEquivalent } from './code-block.tsx';

const t = defineMessages({
  en: {
    cancel: 'Cancel',
    close: 'Close',
    readOnly: 'The console is read-only',
    typeName: (name: string) => `Type "${name}" to confirm`,
  },
  ko: {
    cancel: '취소',
    close: '닫기',
    readOnly: '콘솔이 읽기 전용입니다',
    typeName: (name) => `확인을 위해 "${name}"을(를) 입력하세요`,
  },
});

interface ActionButtonProps extends Omit<ButtonProps, 'children'> {
  readonly label: string;
  readonly icon?: LucideIcon;
  /** Renders the dialog. It is mounted only while it is open, so its form starts empty each time. */
  readonly dialog: (close: () => void) => ReactNode;
}

/** Opens an action's dialog. The button is disabled if the console is read-only. */
export function ActionButton({ label, icon: Icon, dialog, ...props }: ActionButtonProps) {
  const [opener, setOpener] = useState<HTMLElement>();
  const isReadOnly = useSession()?.readOnly === true;
  const close = (): void => {
    setOpener(undefined);
    // Wait until the dialog has released the focus.
    requestAnimationFrame(() => opener?.focus());
  };
  return (
    <>
      <Tooltip label={t.readOnly} disabled={!isReadOnly}>
        <Button
          variant="default"
          leftSection={Icon && <Icon size={15} />}
          {...props}
          disabled={isReadOnly || props.disabled}
          onClick={(event) => setOpener(event.currentTarget)}
        >
          {label}
        </Button>
      </Tooltip>
      {opener && dialog(close)}
    </>
  );
}

interface ActionDialogProps<Result> {
  readonly title: string;
  /** The label of the submit button. */
  readonly submit: string;
  /** The equivalent command, from `moldauCommand()`. */
  readonly cli: string;
  /** Performs the action. A RequestError is shown in the dialog, which stays open. */
  readonly run: () => Promise<Result>;
  /** The notification after success. */
  readonly done: string | ((result: Result) => string);
  readonly onDone?: (result: Result) => void;
  readonly close: () => void;
  /** Explains a consequence that cannot be undone. */
  readonly warning?: ReactNode;
  /** Marks the action as destructive. The user must type this name. */
  readonly confirmName?: string;
  /** Whether the form is complete. Default: true. */
  readonly isValid?: boolean;
  readonly size?: 'lg' | 'xl';
  /** The form's fields. */
  readonly children?: ReactNode;
}

export function ActionDialog<Result>(props: ActionDialogProps<Result>) {
  const { title, submit, cli, done, close, warning, confirmName, isValid = true, size = 'lg' } = props;
  const [typedName, setTypedName] = useState('');
  const { mutate, isPending, error } = useMutation<Result, RequestError>({
    mutationFn: props.run,
    onSuccess: (result) => {
      notifications.show({
        message: typeof done === 'string' ? done : done(result),
        color: 'green',
        className: 'name',
        closeButtonProps: { 'aria-label': t.close },
      });
      close();
      props.onDone?.(result);
    },
    // A failed action may have been applied in part.
    onSettled: () => void queryClient.invalidateQueries(),
  });
  const canSubmit = isValid && (confirmName === undefined || typedName === confirmName);
  return (
    <Modal
      opened
      onClose={close}
      size={size}
      title={
        <Text fw={650} component="span" className="name">
          {title}
        </Text>
      }
      closeButtonProps={{ 'aria-label': t.close }}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          // React passes the event on to a form around the dialog's button.
          event.stopPropagation();
          if (canSubmit && !isPending) mutate();
        }}
      >
        <Stack gap="md">
          {warning && (
            <Alert
              color={confirmName === undefined ? 'yellow' : 'red'}
              icon={<TriangleAlert size={18} />}
              role="note"
            >
              {warning}
            </Alert>
          )}
          {props.children}
          {confirmName !== undefined && (
            <TextInput
              label={t.typeName(confirmName)}
              classNames={{ label: 'name' }}
              value={typedName}
              onChange={(event) => setTypedName(event.currentTarget.value)}
              autoComplete="off"
              data-autofocus
              data-confirm
            />
          )}
          <CliEquivalent command={cli} />
          {error && (
            <Alert color="red" icon={<CircleAlert size={18} />} title={error.code} className="name">
              {error.message}
            </Alert>
          )}
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={close}>
              {t.cancel}
            </Button>
            <Button
              type="submit"
              color={confirmName === undefined ? undefined : 'red'}
              disabled={!canSubmit}
              loading={isPending}
            >
              {submit}
            </Button>
          </Group>
        </Stack>
      </form>
    </Modal>
  );
}
