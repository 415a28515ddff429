// A prototype of writes through Linux's asynchronous I/O (`io_submit`), without the thread pool. The kernel
// signals completions through an eventfd, which the event loop reads as if it were a pipe. It needs x86-64.
//
// Invariants: one write is in flight at a time.
import { dlopen, getRawPointer } from 'node:ffi';
import { Socket } from 'node:net';

const [IO_SETUP, IO_GETEVENTS, IO_SUBMIT] = [206n, 208n, 209n];
const IOCB_CMD_PWRITE = 1;
const IOCB_FLAG_RESFD = 1;
const O_NONBLOCK = 2048;

export type Write = (fd: number, bytes: Uint8Array, position: number) => Promise<void>;

export function createAsyncWrite(): Write {
  const { syscall, eventfd, pipe, dup2 } = dlopen(null, {
    syscall: { arguments: ['i64', 'u64', 'u64', 'u64', 'u64', 'u64'], return: 'i64' },
    eventfd: { arguments: ['u32', 'i32'], return: 'i32' },
    pipe: { arguments: ['u64'], return: 'i32' },
    dup2: { arguments: ['i32', 'i32'], return: 'i32' },
  }).functions;
  const allocate = (size: number) => {
    const bytes = Buffer.alloc(1024);
    return { bytes: bytes.subarray(0, size), address: getRawPointer(bytes) };
  };
  const [scratch, request, event] = [allocate(8), allocate(64), allocate(32)];
  if (syscall(IO_SETUP, 8n, scratch.address, 0n, 0n, 0n) !== 0n) throw new Error('io_setup has failed');
  const context = scratch.bytes.readBigUInt64LE();
  // Node.js accepts a pipe but no eventfd, so the pipe's descriptor is replaced before the first read.
  pipe(scratch.address);
  const signalFd = scratch.bytes.readInt32LE();
  let pending: (PromiseWithResolvers<void> & { size: number }) | undefined;
  const callback = (): boolean => {
    syscall(IO_GETEVENTS, context, 1n, 1n, event.address, 0n);
    const result = Number(event.bytes.readBigInt64LE(16));
    if (result === pending!.size) pending!.resolve();
    else pending!.reject(new Error(`an asynchronous write has returned ${result}`));
    return true;
  };
  const options = {
    fd: signalFd,
    writable: false,
    manualStart: true,
    onread: { buffer: Buffer.alloc(64), callback },
  };
  const signals = new Socket(options);
  dup2(eventfd(0, O_NONBLOCK), signalFd);
  signals.resume();
  scratch.bytes.writeBigUInt64LE(request.address);
  request.bytes.writeUInt16LE(IOCB_CMD_PWRITE, 16);
  request.bytes.writeUInt32LE(IOCB_FLAG_RESFD, 56);
  request.bytes.writeUInt32LE(signalFd, 60);
  return (fd, bytes, position) => {
    request.bytes.writeUInt32LE(fd, 20);
    request.bytes.writeBigUInt64LE(getRawPointer(bytes), 24);
    request.bytes.writeBigUInt64LE(BigInt(bytes.length), 32);
    request.bytes.writeBigUInt64LE(BigInt(position), 40);
    pending = { ...Promise.withResolvers<void>(), size: bytes.length };
    if (syscall(IO_SUBMIT, context, 1n, scratch.address, 0n, 0n) !== 1n)
      throw new Error('io_submit has failed');
    return pending.promise;
  };
}
