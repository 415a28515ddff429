// Converts durations to milliseconds, the unit of every option of the public APIs.

/** Returns `count` seconds in milliseconds. */
export const seconds = (count: number): number => Math.round(count * 1000);
/** Returns `count` minutes in milliseconds. */
export const minutes = (count: number): number => seconds(count * 60);
/** Returns `count` hours in milliseconds. */
export const hours = (count: number): number => minutes(count * 60);
/** Returns `count` days of 24 hours in milliseconds. */
export const days = (count: number): number => hours(count * 24);
