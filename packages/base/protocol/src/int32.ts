// The range of the int32 type, which the protocol uses for sizes, timeouts, ids and epochs.

export const MAX_INT32 = 0x7fff_ffff;
