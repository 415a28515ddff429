// The entry point of `moldau adopt`.

export { AdoptError } from './adopt-error.ts';
export { adopt, type AdoptProgress, type AdoptReport } from './adopt.ts';
