// Draws a partition as a row of records, with a pin at each group's position and a bar for its lag.
//
//        100      150    160   170        offsets
//   ||||||| | | | | |  |  |  |   |   |    records, the newest on the right
//             └──────────────────────     a group and its lag
//
// The scale is logarithmic in the distance from the end of the partition. A lag of five records and a lag of
// a billion are therefore both visible.
//
// Invariant: the cost of a frame depends on the width, and only logarithmically on the number of records.
import { formatCount } from '../../i18n/format.ts';

const RULER_HEIGHT = 16;
const LOG_HEIGHT = 24;
/** The distance from the top of the drawing to the first group's lane, in pixels. */
export const LANES_TOP = RULER_HEIGHT + LOG_HEIGHT + 4;
export const LANE_HEIGHT = 26;
/** Narrower records are merged into blocks. */
const MIN_BLOCK_WIDTH = 4;
const DIGIT_WIDTH = 6;
/** A block is labeled with its first offset if it is this many times as wide as the label. */
const LABEL_SPACING = 1.6;

/** The values of one frame. They are fractional during an animation. */
export interface LogFrame {
  readonly start: number;
  readonly end: number;
  /** The number of records that the full width stands for. */
  readonly span: number;
  /** The scale is roughly linear for this many of the newest records. */
  readonly linear: number;
  /** The offset of each lane's group. */
  readonly offsets: readonly number[];
}

export function interpolateFrame(from: LogFrame, to: LogFrame, fraction: number): LogFrame {
  const mix = (a: number, b: number): number => a + (b - a) * fraction;
  return {
    start: mix(from.start, to.start),
    end: mix(from.end, to.end),
    span: mix(from.span, to.span),
    linear: mix(from.linear, to.linear),
    offsets: to.offsets.map((offset, lane) => mix(from.offsets[lane] ?? offset, offset)),
  };
}

/** Returns an offset's position from 0 (left) to 1 (right). An offset outside the log is at its edge. */
export function locate({ start, end, span, linear }: LogFrame, offset: number): number {
  const distance = Math.max(0, end - Math.max(offset, start));
  return Math.max(0, 1 - Math.log1p(distance / linear) / Math.log1p(span / linear));
}

/** @param colors the name of each lane's CSS color variable */
export function drawLog(canvas: HTMLCanvasElement, frame: LogFrame, colors: readonly string[]): void {
  const context = canvas.getContext('2d');
  if (context === null) return;
  const { clientWidth: width, clientHeight: height } = canvas;
  const [pixelWidth, pixelHeight] = [width, height].map((size) => Math.round(size * devicePixelRatio));
  if (canvas.width !== pixelWidth || canvas.height !== pixelHeight)
    Object.assign(canvas, { width: pixelWidth, height: pixelHeight });
  context.setTransform(devicePixelRatio, 0, 0, devicePixelRatio, 0, 0);
  context.clearRect(0, 0, width, height);
  const style = getComputedStyle(canvas);
  const color = (name: string): string => style.getPropertyValue(name);
  const xOf = (offset: number): number => locate(frame, offset) * width;
  const fillRounded = (fill: string | CanvasGradient, x: number, y: number, size: number): void => {
    context.fillStyle = fill;
    context.beginPath();
    context.roundRect(x, y, width - x, size, 4);
    context.fill();
  };

  context.globalAlpha = 1;
  fillRounded(color('--log-track'), 0, RULER_HEIGHT, LOG_HEIGHT);
  const gradient = context.createLinearGradient(0, 0, width, 0);
  gradient.addColorStop(0.3, color('--log-old'));
  gradient.addColorStop(1, color('--log-new'));
  fillRounded(gradient, xOf(frame.start), RULER_HEIGHT, LOG_HEIGHT);

  // Each pass draws the boundaries of blocks of 1, 5, 10, 50, ... records, until they become too narrow.
  const labels: { readonly x: number; readonly offset: number }[] = [];
  context.fillStyle = color('--mantine-color-body');
  context.font = `10px ${style.fontFamily}`;
  const labelWidth = formatCount(frame.end).length * DIGIT_WIDTH + 8;
  for (let step = 1, pass = 0; step <= frame.span * 10; step *= pass++ % 2 === 0 ? 5 : 2)
    for (let offset = Math.floor(frame.end / step) * step; offset >= frame.start; offset -= step) {
      const x = xOf(offset);
      // The width of the newest block must not depend on how much of it has been written.
      const blockWidth =
        (width * Math.log1p(step / (frame.linear + Math.max(0, frame.end - offset - step)))) /
        Math.log1p(frame.span / frame.linear);
      if (blockWidth < MIN_BLOCK_WIDTH || offset - step === offset) break;
      context.globalAlpha = Math.min(blockWidth / MIN_BLOCK_WIDTH - 1, 1);
      if (offset > frame.start) context.fillRect(x - 0.75, RULER_HEIGHT, 1.5, LOG_HEIGHT);
      if (blockWidth >= labelWidth * LABEL_SPACING && x + labelWidth <= width) labels.push({ x, offset });
    }

  // Of two labels that would overlap, the one of the larger block is drawn.
  const labeledXs: number[] = [];
  Object.assign(context, { globalAlpha: 1, fillStyle: color('--mantine-color-dimmed') });
  for (const { x, offset } of labels.toReversed()) {
    if (labeledXs.some((other) => Math.abs(other - x) < labelWidth)) continue;
    labeledXs.push(x);
    context.fillRect(x, RULER_HEIGHT - 11, 0.75, 11);
    context.fillText(formatCount(offset), x + 3, RULER_HEIGHT - 4);
  }

  for (const [lane, offset] of frame.offsets.entries()) {
    const x = Math.max(1, Math.min(xOf(offset), width - 1));
    const barTop = LANES_TOP + (lane + 1) * LANE_HEIGHT - 7;
    context.globalAlpha = 0.55;
    fillRounded(color(colors[lane]!), x - 1, barTop, 4);
    context.globalAlpha = 1;
    context.fillRect(x - 1, RULER_HEIGHT, 2, barTop + 4 - RULER_HEIGHT);
    context.beginPath();
    context.arc(Math.max(5, Math.min(x, width - 5)), RULER_HEIGHT + LOG_HEIGHT, 5, 0, 2 * Math.PI);
    context.fill();
  }
}
