// Reads another process's CPU time and memory from /proc. Linux only, like the rest of the suite.
//
// The suite measures CPU time instead of wall-clock time, so that its results also hold on a loaded machine.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

/** Returns the CPU time of all threads in ms, or 0 if the process has exited. */
export function processCpuMs(pid: number): number {
  let ms = 0;
  try {
    for (const thread of readdirSync(`/proc/${pid}/task`))
      ms += readSchedstatMs(`/proc/${pid}/task/${thread}`);
  } catch {
    // A thread or the whole process exited during the scan.
  }
  return ms;
}

/** Returns the CPU time of the main thread, which runs the event loop, in ms. */
export function eventLoopMs(pid: number): number {
  return readSchedstatMs(`/proc/${pid}`);
}

export interface Memory {
  /** Current resident size, in bytes. */
  readonly now: number;
  /** Peak resident size since the last `resetPeak`, in bytes. */
  readonly peak: number;
}

export function readMemory(pid: number): Memory {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const bytes = (name: string): number =>
      1024 * Number(new RegExp(String.raw`${name}:\s+(\d+)`).exec(status)?.[1] ?? 0);
    return { now: bytes('VmRSS'), peak: bytes('VmHWM') };
  } catch {
    return { now: 0, peak: 0 };
  }
}

/** Resets the kernel's peak resident size for the process. */
export function resetPeak(pid: number): void {
  try {
    writeFileSync(`/proc/${pid}/clear_refs`, '5');
  } catch {
    // The process has exited, or the kernel lacks the feature. The peak then covers the process's whole
    // lifetime.
  }
}

function readSchedstatMs(directory: string): number {
  try {
    return Number(readFileSync(`${directory}/schedstat`, 'utf8').split(' ')[0]) / 1e6;
  } catch {
    return 0;
  }
}

/** Returns the number of open file descriptors. */
export function openFiles(pid: number): number {
  try {
    return readdirSync(`/proc/${pid}/fd`).length;
  } catch {
    return 0;
  }
}
