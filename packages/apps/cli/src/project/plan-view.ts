// Formats a plan for people:
//
//   + create topic clicks
//   ~ update topic orders
//       retention.ms: 7d → 1h
//       ! the new retention.ms can delete records

import { escapeControlChars } from '@moldau/primitives';
import type { Change, Plan } from '@moldau/project';
import type { Terminal } from '../output/terminal.ts';

const MARKS = {
  create: { sign: '+', style: 'green' },
  update: { sign: '~', style: 'yellow' },
  delete: { sign: '-', style: 'red' },
} as const;

export function formatPlan({ changes, notes }: Plan, terminal: Terminal): string {
  const lines = changes.flatMap(
    ({ action, kind, name, details, risks = [], breaks = [], publishes = [] }) => {
      const { sign, style } = MARKS[action];
      const warnings = [...risks, ...breaks.map((application) => `can break ${application}`)];
      return [
        terminal.style(style, `${sign} ${action} ${kind} ${escapeControlChars(name)}`),
        ...details.map((detail) => `    ${escapeControlChars(detail)}`),
        ...publishes.map((line) => `    publishes ${escapeControlChars(line)}`),
        ...warnings.map((warning) => terminal.style('red', `    ! ${escapeControlChars(warning)}`)),
      ];
    },
  );
  if (changes.length === 0) lines.push('The cluster matches the file.');
  return [...lines, ...notes.map((note) => escapeControlChars(note))].join('\n');
}

export function needsConfirmation({ risks = [], breaks = [] }: Change): boolean {
  return risks.length + breaks.length > 0;
}
