// The base class of decode and encode errors. The error text contains the message name, version, field path
// and reason:
//   FetchRequest v12: topics[3].partitions[0].fetchOffset: 2 bytes left, 8 needed (at byte 118)
//
// Tracking the path costs nothing on success. A failed read or write throws with its own field name, and each
// enclosing array and struct prepends its name as the error propagates.

abstract class FieldError extends Error {
  /**
   * The name and version of the protocol message, such as `FetchRequest v12`. Empty until withMessageName()
   * sets it.
   */
  messageLabel = '';
  /** The field path, for example `topics[3].partitions[0].fetchOffset`. */
  path: string;
  /** The reason, without the path. */
  readonly reason: string;

  constructor(path: string, reason: string) {
    super();
    this.path = path;
    this.reason = reason;
    this.updateMessage();
  }

  updateMessage(): void {
    this.message = [this.messageLabel, this.path, this.reason].filter((part) => part !== '').join(': ');
  }
}

/**
 * The bytes are not a valid message of this type and version. They may be truncated, oversized or malicious.
 */
export class DecodeError extends FieldError {
  readonly code = 'ERR_PROTOCOL_DECODE';
  /** The byte position in the input at which decoding failed. */
  readonly position: number;

  constructor(path: string, reason: string, position: number) {
    super(path, `${reason} (at byte ${position})`);
    this.position = position;
  }

  override get name(): string {
    return 'DecodeError';
  }
}

/** The message has more array elements than the `maxElements` of its reader or writer. */
export class TooManyElements extends DecodeError {}

/** The message cannot be encoded in this version. This indicates a bug in the caller. */
export class EncodeError extends FieldError {
  readonly code = 'ERR_PROTOCOL_ENCODE';

  override get name(): string {
    return 'EncodeError';
  }
}

/** The message has a value that only another version can represent. */
export class NotInVersion extends EncodeError {}

/**
 * Prepends `field` or `field[index]` to the path of a decode or encode error. Returns other errors unchanged.
 */
export function within(error: unknown, field: string, index = -1): unknown {
  if (error instanceof FieldError) {
    const element = index < 0 ? field : `${field}[${index}]`;
    error.path = error.path === '' ? element : `${element}.${error.path}`;
    error.updateMessage();
  }
  return error;
}

/**
 * Adds the name and version of the protocol message to a decode or encode error. A codec calls this before it
 * rethrows the error.
 */
export function withMessageName(error: unknown, name: string, version: number): unknown {
  if (error instanceof FieldError && error.messageLabel === '') {
    error.messageLabel = `${name} v${version}`;
    error.updateMessage();
  }
  return error;
}
