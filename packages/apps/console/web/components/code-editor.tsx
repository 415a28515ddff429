// A CodeMirror editor for text and JSON. It renders only the visible lines. Import it with `lazy()`.
//
// Invariant: the text is returned exactly, including carriage returns.
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { json } from '@codemirror/lang-json';
import {
  bracketMatching,
  foldGutter,
  foldKeymap,
  HighlightStyle,
  syntaxHighlighting,
} from '@codemirror/language';
import { Compartment, EditorState, type Extension } from '@codemirror/state';
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { useEffect, useEffectEvent, useRef } from 'react';
import { STYLE_NONCE } from '../shell/theme.ts';

const COLORS = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--series-1)' },
  { tag: tags.string, color: 'var(--mantine-color-green-text)' },
  { tag: tags.number, color: 'var(--mantine-color-yellow-text)' },
  { tag: [tags.bool, tags.null, tags.keyword], color: 'var(--series-4)' },
  { tag: tags.comment, color: 'var(--mantine-color-dimmed)' },
]);

const THEME = EditorView.theme({
  '&': {
    maxHeight: '50vh',
    border: '1px solid var(--mantine-color-default-border)',
    borderRadius: 'var(--mantine-radius-md)',
    overflow: 'hidden',
    fontSize: '12.5px',
  },
  '&.cm-focused': { outline: 'none', borderColor: 'var(--mantine-primary-color-filled)' },
  '.cm-scroller': { fontFamily: 'var(--mantine-font-family-monospace)', lineHeight: '1.55' },
  '.cm-content': { caretColor: 'var(--mantine-color-text)' },
  '.cm-content[aria-readonly="false"]': { minHeight: '140px' },
  '.cm-gutters': {
    background: 'var(--page-background)',
    color: 'var(--mantine-color-dimmed)',
    border: 'none',
  },
  '.cm-specialChar': { color: 'var(--mantine-color-red-text)' },
  '.cm-foldPlaceholder': { background: 'var(--line)', color: 'inherit', border: 'none' },
});

const language = new Compartment();

interface CodeEditorProps {
  /** The accessible name. */
  readonly label: string;
  readonly value: string;
  /** Without it, the text is read-only. */
  readonly onChange?: (value: string) => void;
  readonly isJson?: boolean;
  /** Another language or a diff. The editor is reconfigured whenever it is a different object. */
  readonly extension?: Extension;
}

export default function CodeEditor({ label, value, onChange, isJson = false, extension }: CodeEditorProps) {
  const parent = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>(null);
  /** The edits that the parent has not passed back yet. Applying one of them would undo later typing. */
  const pending = useRef<string[]>([]);
  const isReadOnly = onChange === undefined;
  const notify = useEffectEvent((text: string) => {
    if (text === value && pending.current.length === 0) return;
    pending.current.push(text);
    onChange?.(text);
  });
  useEffect(() => {
    const editor = new EditorView({
      parent: parent.current!,
      extensions: [
        EditorView.cspNonce.of(STYLE_NONCE),
        EditorView.contentAttributes.of({
          'aria-label': label,
          'aria-readonly': String(isReadOnly),
          tabindex: '0',
        }),
        EditorView.updateListener.of(({ docChanged, state }) => docChanged && notify(state.doc.toString())),
        EditorView.lineWrapping,
        EditorView.editable.of(!isReadOnly),
        EditorState.readOnly.of(isReadOnly),
        EditorState.lineSeparator.of('\n'),
        language.of([]),
        lineNumbers(),
        foldGutter(),
        highlightSpecialChars(),
        history(),
        keymap.of([...defaultKeymap, ...historyKeymap, ...foldKeymap]),
        syntaxHighlighting(COLORS),
        isReadOnly ? [] : bracketMatching(),
        THEME,
      ],
    });
    view.current = editor;
    return () => editor.destroy();
  }, [label, isReadOnly]);
  useEffect(() => {
    const editor = view.current!;
    if (pending.current.splice(0, pending.current.lastIndexOf(value) + 1).length > 0) return;
    if (editor.state.doc.toString() !== value)
      editor.dispatch({ changes: { from: 0, to: editor.state.doc.length, insert: value } });
  }, [value, label, isReadOnly]);
  useEffect(() => {
    view.current!.dispatch({ effects: language.reconfigure([isJson ? json() : [], extension ?? []]) });
  }, [isJson, extension, label, isReadOnly]);
  return <div ref={parent} />;
}
