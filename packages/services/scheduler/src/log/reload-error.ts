// The error that ends a pass over a schedule topic.

import { MoldauError } from '@moldau/primitives';

type ReloadCode =
  /** The schedule topic was deleted, and may have been created again. */
  | 'TOPIC_DELETED'
  /** The topic no longer has an offset that was read, or that is to be read next. */
  | 'OFFSET_REMOVED'
  /** The reader has been so slow that compaction can have removed a tombstone. */
  | 'READER_TOO_SLOW'
  /** The checkpoint excludes a pending schedule. The next pass must not use it. */
  | 'WRONG_FLOOR'
  /** A schedule that was set aside can be delivered now. */
  | 'TARGET_CHANGED';

/** What was read no longer describes the topic. The caller must read it again from the start. */
export class ReloadError extends MoldauError {
  override readonly name = 'ReloadError';
  declare readonly code: ReloadCode;

  // oxlint-disable-next-line no-useless-constructor -- it narrows the code
  constructor(code: ReloadCode, message: string) {
    super(code, message);
  }
}
