// Shows, edits or compares the text of a schema. Import it with `lazy()`.
import { StreamLanguage } from '@codemirror/language';
import { protobuf } from '@codemirror/legacy-modes/mode/protobuf';
import { unifiedMergeView } from '@codemirror/merge';
import { EditorState, Prec } from '@codemirror/state';
import { EditorView } from '@codemirror/view';
import { useMemo } from 'react';
import type { SchemaType } from '../../../src/api/schemas/schema-contract.ts';
import CodeEditor from '../../components/code-editor.tsx';
import { defineMessages } from '../../i18n/locale.ts';

const PHRASES = defineMessages<Record<string, string>>({
  en: {},
  ko: { '$ unchanged lines': '변경되지 않은 $줄' },
});

/** Beyond these limits, the library computes a coarser diff. The timeout is in ms. */
const DIFF_LIMITS = { scanLimit: 10_000, timeout: 1000 };
const PROTOBUF = StreamLanguage.define(protobuf);

const tint = (color: string, percent: number): string =>
  `color-mix(in srgb, var(--mantine-color-${color}-6) ${percent}%, transparent)`;

/** Color is not the only sign of a change. */
const sign = (text: string) => ({ content: `"${text}"`, position: 'absolute', left: '4px' });

const THEME = Prec.high(EditorView.theme({ '&.cm-editor': { maxHeight: '70vh' } }));

const DIFF_THEME = EditorView.theme({
  '.cm-content .cm-line, .cm-content .cm-deletedLine': { position: 'relative', padding: '0 2px 0 18px' },
  '&.cm-merge-b .cm-changedLine': { background: tint('green', 12) },
  '&.cm-merge-b .cm-changedLine::before': sign('+'),
  '&.cm-merge-b .cm-changedText': { background: tint('green', 22), color: 'var(--mantine-color-text)' },
  '&.cm-merge-b .cm-deletedChunk': { background: tint('red', 12), padding: '0' },
  '&.cm-merge-b .cm-deletedLine::before': sign('−'),
  '&.cm-merge-b .cm-deletedText': { background: tint('red', 22) },
  // The syntax colors have too little contrast on a tinted background.
  '.cm-changedLine span, .cm-deletedChunk span': { color: 'var(--mantine-color-text)' },
  '&.cm-merge-b .cm-collapsedLines': {
    background: 'var(--page-background)',
    color: 'var(--mantine-color-dimmed)',
  },
});

interface SchemaCodeProps {
  readonly label: string;
  readonly type: SchemaType;
  readonly value: string;
  /** Shows the changes from this text to `value`. Change the component's key when either text changes. */
  readonly original?: string;
  readonly onChange?: (value: string) => void;
}

export default function SchemaCode({ type, original, ...editor }: SchemaCodeProps) {
  const extension = useMemo(() => {
    const language = [THEME, type === 'PROTOBUF' ? PROTOBUF : []];
    if (original === undefined) return language;
    const diff = unifiedMergeView({
      original,
      mergeControls: false,
      gutter: false,
      syntaxHighlightDeletions: false,
      collapseUnchanged: { margin: 6, minSize: 10 },
      diffConfig: DIFF_LIMITS,
    });
    return [language, diff, DIFF_THEME, EditorState.phrases.of(PHRASES)];
  }, [type, original]);
  return <CodeEditor {...editor} isJson={type !== 'PROTOBUF'} extension={extension} />;
}
