// Formats log lines for a terminal: time, level, message, then the fields as key=value.
//
//   11:20:01 WARN  connection rejected  remote=127.0.0.1:5123 limit=max.connections=10

const HEADER_FIELDS: ReadonlySet<string> = new Set(['level', 'time', 'msg']);
const LEVEL_WIDTH = 5;

/** Formats one JSON line from pino. Returns other input unchanged. */
export function formatForTerminal(json: string): string {
  let entry: Record<string, unknown>;
  try {
    entry = JSON.parse(json) as Record<string, unknown>;
  } catch {
    return json;
  }
  const time = formatValue(entry['time']).slice(11, 19);
  const level = formatValue(entry['level']).toUpperCase().padEnd(LEVEL_WIDTH);
  const details = Object.entries(entry)
    .filter(([key]) => !HEADER_FIELDS.has(key))
    .map(([key, value]) => ` ${key}=${formatValue(value)}`);
  return `${time} ${level} ${formatValue(entry['msg'])}${details.length === 0 ? '' : ` ${details.join('')}`}\n`;
}

function formatValue(value: unknown): string {
  if (typeof value === 'string') return value;
  if (typeof value !== 'object' || value === null) return String(value);
  const { host, port, message } = value as { host?: unknown; port?: unknown; message?: unknown };
  if (host !== undefined && port !== undefined) return `${formatValue(host)}:${formatValue(port)}`;
  return typeof message === 'string' ? message : JSON.stringify(value);
}
