// Repeats a load until neither the server nor the load generator gets faster.
//
// A JVM needs much longer than V8 to compile its hot paths, and the load JVM serves one system after another.
// A fixed warm-up would therefore favor Moldau, and any system that runs late. The rate alone does not show
// the end of the warm-up: it stays flat while the client is the bottleneck, although the server's CPU time
// per record still falls. We also wait until the JIT compilers are idle.

/** One run of the load. */
export interface Trial {
  readonly recordsPerSecond: number;
  /** CPU time of the JIT compilers of all JVMs, in percent of one core. */
  readonly compilerCore: number;
  readonly seconds: number;
}

/** A smaller gain is within the noise of short runs. */
const MAX_GAIN = 1.1;
const MAX_COMPILER_CORE = 5;

/** A JIT compiler that has been busy can pause for a run and then continue. */
const IDLE_RUNS_AFTER_COMPILING = 3;

/** Calls `run` until a run is no faster than the earlier ones and compiles little, or for `limitSeconds`. */
export async function untilSteady(limitSeconds: number, run: () => Promise<Trial>): Promise<void> {
  let [best, missingIdleRuns] = [0, 2];
  for (let elapsed = 0; elapsed < limitSeconds;) {
    const { recordsPerSecond, compilerCore, seconds } = await run();
    missingIdleRuns = compilerCore > MAX_COMPILER_CORE ? IDLE_RUNS_AFTER_COMPILING : missingIdleRuns - 1;
    if (missingIdleRuns <= 0 && recordsPerSecond <= best * MAX_GAIN) return;
    best = Math.max(best, recordsPerSecond);
    elapsed += seconds;
  }
}
