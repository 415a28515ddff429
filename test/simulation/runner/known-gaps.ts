export const isKnownGap = (name: string) => false;
