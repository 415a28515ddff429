// The options of the Java programs that tests start. Benchmarks use each program's own.

/**
 * A test ends before the optimizing compiler, the parallel collector and bytecode verification pay off.
 * Unlike `-Xverify:none`, these options print no warning.
 */
export const SHORT_LIVED_JVM: readonly string[] = [
  '-XX:TieredStopAtLevel=1',
  '-XX:+UseSerialGC',
  '-XX:+UnlockDiagnosticVMOptions',
  '-XX:-BytecodeVerificationRemote',
];
