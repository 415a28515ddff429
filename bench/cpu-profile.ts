// Summarizes a V8 .cpuprofile by each function's self time.
//
// The file contains a tree of call sites, the site that was running at each sample, and the microseconds
// between samples. A function's self time is summed over all its call sites, because the goal is to find the
// code that is worth optimizing.

interface CallFrame {
  readonly functionName: string;
  readonly url: string;
  /** Zero-based. */
  readonly lineNumber: number;
}

/** The subset of the format that this module uses. */
export interface CpuProfile {
  readonly nodes: readonly { readonly id: number; readonly callFrame: CallFrame }[];
  readonly samples: readonly number[];
  readonly timeDeltas: readonly number[];
}

export interface SelfTime {
  readonly name: string;
  /** File and line. Empty for `(garbage collector)`, `(program)` and native functions. */
  readonly location: string;
  readonly seconds: number;
}

export interface ProfileSummary {
  readonly functions: readonly SelfTime[];
  /** All time except `(idle)`. */
  readonly busySeconds: number;
  readonly idleSeconds: number;
}

const IDLE = '(idle)';

/** Returns the self times of all functions, largest first. Strips `root` from file names. */
export function summarizeProfile(profile: CpuProfile, root: string): ProfileSummary {
  const frames = new Map(profile.nodes.map(({ id, callFrame }) => [id, callFrame]));
  const functions = new Map<string, { name: string; location: string; seconds: number }>();
  let idleSeconds = 0;
  let busySeconds = 0;
  for (const [index, id] of profile.samples.entries()) {
    const frame = frames.get(id);
    // A sample's duration is the delta after it. V8 can emit slightly negative deltas.
    const seconds = Math.max(0, profile.timeDeltas[index + 1] ?? 0) / 1e6;
    if (frame === undefined) continue;
    if (frame.functionName === IDLE) {
      idleSeconds += seconds;
      continue;
    }
    busySeconds += seconds;
    const name = frame.functionName === '' ? '(anonymous)' : frame.functionName;
    const location = formatLocation(frame, root);
    const key = `${name} ${location}`;
    const entry = functions.get(key);
    if (entry === undefined) functions.set(key, { name, location, seconds });
    else entry.seconds += seconds;
  }
  return {
    functions: [...functions.values()].sort((a, b) => b.seconds - a.seconds),
    busySeconds,
    idleSeconds,
  };
}

function formatLocation({ url, lineNumber }: CallFrame, root: string): string {
  if (url === '') return '';
  const path = url.replace(/^file:\/\//, '').replace(`${root}/`, '');
  return `${path}:${lineNumber + 1}`;
}
