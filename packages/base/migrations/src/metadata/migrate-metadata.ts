// Converts the broker's metadata, as parsed JSON, wherever it is stored: in a data directory, in PostgreSQL
// or in a backup. The versions are those of the data directory. Today's is 3.
//
//   snapshot, changes ...   --migrateSnapshot, migrateChanges-->   snapshot, changes ...
//            +--------------planFinalChanges------------------->                         final changes
//
// A log that goes on being used needs the final changes, or a copy could become the owner of its data. A
// restore does not, because it decides that by itself.
//
// Invariants:
// - One change becomes one change, so every version of the metadata keeps its number.
// - The input is not modified. Converting a converted snapshot or change again has no effect.
// - Encrypted values stay as they are.
import * as from1 from './from-1.ts';
import * as from2 from './from-2.ts';
import type { Change, Notify, Snapshot } from './stored-metadata.ts';
import { summarize } from './summary.ts';

/**
 * @param notify gets a sentence for the operator about each thing that is dropped
 * @throws MetadataMigrationError
 */
export function migrateSnapshot(snapshot: unknown, from: 1 | 2, notify: Notify): unknown {
  return checkingShapes(() => {
    const stored = snapshot as Snapshot;
    return from2.convertSnapshot(from === 1 ? from1.convertSnapshot(stored, notify) : stored, notify);
  });
}

/**
 * Returns as many changes as it gets.
 * @throws MetadataMigrationError
 */
export function migrateChanges(changes: readonly unknown[], from: 1 | 2, notify: Notify): unknown[] {
  return checkingShapes(() =>
    (changes as readonly Change[]).map((change) =>
      from2.convertChange(from === 1 ? from1.convertChange(change) : change, notify),
    ),
  );
}

/**
 * Returns the changes to append to a converted log, in the transaction or the file that converts it. They
 * make a drill of a standby, and of a cluster with `moldau.drill=true`. Most logs need none.
 *
 * @param snapshot the newest snapshot as it was stored, before its conversion, or undefined if there is none
 * @param changes all changes after that snapshot, also as they were stored
 * @throws MetadataMigrationError
 */
export function planFinalChanges(
  snapshot: unknown,
  changes: readonly unknown[],
  nowMs: number,
  notify: Notify,
): unknown[] {
  return checkingShapes(() => {
    const summary = summarize(snapshot as Snapshot | undefined, changes as readonly Change[]);
    return [...from1.planDrill(summary, notify), ...from2.planEndOfStandby(summary, nowMs, notify)];
  });
}

/** The stored JSON does not have the shape of its version. */
export class MetadataMigrationError extends Error {
  override readonly name = 'MetadataMigrationError';
}

function checkingShapes<Result>(convert: () => Result): Result {
  try {
    return convert();
  } catch (cause) {
    if (!(cause instanceof TypeError)) throw cause;
    throw new MetadataMigrationError(
      `the stored metadata cannot be converted (${cause.message}). Check that the release that wrote it ` +
        'can still read it, or restore a backup.',
      { cause },
    );
  }
}
