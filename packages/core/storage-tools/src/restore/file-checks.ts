// Checks the connectors' files in a backup, for `moldau backup list` and `moldau backup verify`.
//
// Invariant: an object is checked once, however many points and cycles have it.
import {
  BackupError,
  type BackupStore,
  catchBackupError,
  damageError,
  type DataObject,
  downloadInOrder,
  listPieces,
  type Piece,
  pieceKey,
  readFileIndex,
  readPiece,
} from '@moldau/broker/backup';

interface CheckedFiles {
  readonly bytes: number;
  /** False if the list of the files is damaged itself. */
  readonly isReadable: boolean;
  readonly problems: readonly BackupError[];
}

export class FileChecks {
  readonly #store: BackupStore;
  readonly #depth: 'names' | 'content';
  readonly #checked = new Map<string, BackupError | undefined>();
  #sizes: Promise<ReadonlyMap<string, number>> | undefined;

  constructor(store: BackupStore, depth: 'names' | 'content') {
    this.#store = store;
    this.#depth = depth;
  }

  /** @throws ObjectStoreError */
  async check(cycle: number, index: readonly DataObject[]): Promise<CheckedFiles> {
    const files = await readFileIndex(this.#store, cycle, index).catch(catchBackupError);
    if (files instanceof BackupError) return { bytes: 0, isReadable: false, problems: [files] };
    const pieces = [...files.values()].flatMap((file) => file.pieces);
    const checks = pieces.map((piece) => ({ bytes: piece.storedBytes, load: () => this.#checkPiece(piece) }));
    const problems: BackupError[] = [];
    for await (const problem of downloadInOrder(checks)) if (problem !== undefined) problems.push(problem);
    return { bytes: pieces.reduce((sum, { bytes }) => sum + bytes, 0), isReadable: true, problems };
  }

  async #checkPiece(piece: Piece): Promise<BackupError | undefined> {
    const { name, storedBytes } = piece;
    if (this.#checked.has(name)) return this.#checked.get(name);
    const bytes = (await (this.#sizes ??= listPieces(this.#store))).get(name);
    let problem: BackupError | undefined;
    if (bytes !== storedBytes)
      problem = damageError(pieceKey(name), bytes === undefined ? 'is missing' : 'has a wrong size');
    else if (this.#depth === 'content')
      problem = await readPiece(this.#store, piece).then(() => undefined, catchBackupError);
    this.#checked.set(name, problem);
    return problem;
  }
}
