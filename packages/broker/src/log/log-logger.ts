// The subset of the broker's logger that the storage layer uses.

export interface StorageLogger {
  info?(details: Readonly<Record<string, unknown>>, message: string): void;
  warn(details: Readonly<Record<string, unknown>>, message: string): void;
  error?(details: Readonly<Record<string, unknown>>, message: string): void;
}
