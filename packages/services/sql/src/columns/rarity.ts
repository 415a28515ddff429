// Defines which records are too few to change what a query means for the others.

const RARE_FRACTION = 0.1;

export function isRare(records: number, total: number): boolean {
  return records <= total * RARE_FRACTION || (records === 1 && total > 2);
}
