// Shows code or a command with a copy button.
import { ActionIcon, Box, Code, Stack, Text } from '@mantine/core';
import { useClipboard } from '@mantine/hooks';
import { Check, Copy } from 'lucide-react';
import { defineMessages } from '../i18n/locale.ts';

const t = defineMessages({
  en: { copy: 'Copy', copied: 'Copied', cli: 'The same with the CLI' },
  ko: { copy: '복사', copied: '복사됨', cli: '같은 작업을 하는 CLI 명령' },
});

export function CodeBlock({ code }: { readonly code: string }) {
  const { copy, copied } = useClipboard();
  return (
    <Box pos="relative">
      <Code block pr={44} className="name" style={{ whiteSpace: 'pre-wrap' }}>
        {code}
      </Code>
      <ActionIcon
        variant="subtle"
        color="gray"
        pos="absolute"
        top={5}
        right={5}
        aria-label={copied ? t.copied : t.copy}
        onClick={() => copy(code)}
      >
        {copied ? <Check size={15} /> : <Copy size={15} />}
      </ActionIcon>
    </Box>
  );
}

/** Shows the parts of a text that are between backticks as code. */
export function WithInlineCode({ text }: { readonly text: string }) {
  return text.split(/`([^`]+)`/).map((part, index) =>
    index % 2 === 0 ? (
      part
    ) : (
      <Code key={index} fz="0.92em">
        {part}
      </Code>
    ),
  );
}

/** Shows the CLI equivalent of an action. */
export function CliEquivalent({ command }: { readonly command: string }) {
  return (
    <Stack gap={4} data-cli>
      <Text c="dimmed" size="xs" fw={600}>
        {t.cli}
      </Text>
      <CodeBlock code={command} />
    </Stack>
  );
}
