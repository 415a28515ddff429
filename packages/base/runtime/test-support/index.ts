// Scaffolding for the tests of other packages and for the suites in test/.

export { readFiles, writeFiles } from './directory-files.ts';
export { freePort, freePorts, isFree, WITH_IPV6 } from './free-ports.ts';
export { imitateS3, type S3Differences } from './imitate-s3.ts';
export { eventually, poll, waitUntil } from './poll.ts';
export { POSIX_ONLY } from './posix-only.ts';
export { CLEAN_EXIT, ProgramProcess, READY_LINE, signalGroup } from './program-process.ts';
export { ProgressDeadline } from './progress-deadline.ts';
export { shortOrLong } from './run-length.ts';
export { ScriptedS3 } from './scripted-s3.ts';
export { type ProxyLink, type ProxyTarget, TcpProxy } from './tcp-proxy.ts';
export { testBucket } from './test-bucket.ts';
export { createTestCa, type TestCertificate } from './test-certificates.ts';
export { testCloud } from './test-cloud.ts';
export { isTimeout, TimeoutError } from './timeout-error.ts';
export { startTunnelProxy } from './tunnel-proxy.ts';
