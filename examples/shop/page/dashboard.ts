// The dashboard page. It renders the updates that the server pushes.

import * as echarts from 'echarts';
import type { DashboardUpdate } from '../shop-view.ts';
import type { Step } from '../shop-event.ts';
import { isDark, language, renderPicture, initPage, isProduct, shortWon, won, WORDS } from './words.ts';

const charts = {
  clicks: echarts.init(document.querySelector<HTMLElement>('#clicks')),
  sales: echarts.init(document.querySelector<HTMLElement>('#sales')),
};
let last: DashboardUpdate | undefined;

const element = (id: string): HTMLElement => document.getElementById(id)!;
const count = (value: number): string => value.toLocaleString('en');

function draw(): void {
  if (last === undefined) return;
  const { view } = last;
  const { view: viewers, pay: buyers } = view.funnel;
  element('money').textContent = won(view.minutes.reduce((sum, { money }) => sum + money, 0));
  element('orders').textContent = count(view.orders);
  element('visitors').textContent = count(viewers);
  element('rate').textContent = viewers === 0 ? '–' : `${((100 * buyers) / viewers).toFixed(1)}%`;
  drawCharts(view);
  drawLists(view);
  drawFlow(last);
}

function drawLists(view: DashboardUpdate['view']): void {
  const words = WORDS[language()];
  const max = Math.max(1, view.funnel.view);
  const steps = Object.entries(view.funnel) as [Step, number][];
  element('funnel').innerHTML = steps
    .map(([step, value]) => row(words.steps[step], value, max, `${Math.round((100 * value) / max)}%`))
    .join('');
  const all = view.sources.reduce((sum, { visitors }) => sum + visitors, 0);
  element('sources').innerHTML = view.sources
    .map(({ source, visitors }) =>
      row(
        words.from[source],
        visitors,
        Math.max(1, all),
        `${Math.round((100 * visitors) / Math.max(1, all))}%`,
      ),
    )
    .join('');
  const sellers = view.sellers.slice(0, 5).map(({ product, sold, money }) => {
    // Escape unknown product names, because they come from posted events.
    const name = isProduct(product) ? words.names[product] : new Option(product).innerHTML;
    return `<li>${renderPicture(product)}<span>${name}<br><small>${words.sold(count(sold))}</small></span><b>${won(money)}</b></li>`;
  });
  element('sellers').innerHTML = sellers.length === 0 ? `<li>${words.none}</li>` : sellers.join('');
}

function row(name: string, value: number, max: number, percent: string): string {
  const width = ((100 * value) / max).toFixed(1);
  return `<li><span>${name}</span><b>${count(value)} <small>${percent}</small></b><div class="bar"><i style="width:${width}%"></i></div></li>`;
}

function drawCharts({ minutes }: DashboardUpdate['view']): void {
  const words = WORDS[language()];
  const color = (light: string, dark: string): string => (isDark() ? dark : light);
  const quiet = color('#5b6a65', '#98a8a2');
  const line = color('#e6ebe8', '#2b3532');
  const [main, weak, money] = [
    color('#2f7d66', '#6cc0a5'),
    color('#a9cfc1', '#3f7263'),
    color('#c2571a', '#f09a62'),
  ];
  const times = minutes.map(({ at }) =>
    new Date(at).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' }),
  );
  const frame = (format: (value: number) => string): object => ({
    animationDuration: 300,
    animationDurationUpdate: 600,
    textStyle: { fontFamily: getComputedStyle(document.body).fontFamily },
    grid: { left: 4, right: 8, top: 12, bottom: 4, containLabel: true },
    tooltip: { trigger: 'axis', valueFormatter: format },
    xAxis: {
      type: 'category',
      data: times,
      axisLabel: { color: quiet, hideOverlap: true },
      axisTick: { show: false },
      axisLine: { lineStyle: { color: line } },
    },
    yAxis: {
      type: 'value',
      splitNumber: 4,
      axisLabel: { color: quiet, formatter: format },
      splitLine: { lineStyle: { color: line } },
    },
  });
  charts.clicks.setOption({
    ...frame(count),
    series: {
      name: words.clicks,
      type: 'bar',
      barCategoryGap: '28%',
      data: minutes.map(({ clicks }, at) => ({
        value: clicks,
        // Draw the current, incomplete minute in a lighter color, so that it does not look like a drop.
        itemStyle: { color: at === minutes.length - 1 ? weak : main, borderRadius: [3, 3, 0, 0] },
      })),
    },
  });
  charts.sales.setOption({
    ...frame(shortWon),
    series: {
      name: words.sales,
      type: 'line',
      symbol: 'none',
      lineStyle: { color: money, width: 2.5 },
      itemStyle: { color: money },
      areaStyle: { color: money, opacity: 0.14 },
      // Omit the current, incomplete minute.
      data: minutes.slice(0, -1).map(({ money }) => money),
    },
  });
}

function drawFlow({ stored, destinations, stale }: DashboardUpdate): void {
  const words = WORDS[language()];
  const parts = destinations.map(({ name, lag, retrying }) => {
    const state = retrying ? words.waits(count(lag)) : lag > 0 ? words.behind(count(lag)) : words.current;
    return `<div class="${retrying ? 'waits' : ''}"><b>${words[name]}</b><span>${state}</span></div>`;
  });
  element('flow').innerHTML =
    `<h2>${words.flow}</h2><div><b>${words.collect}</b><span>${words.collected(count(stored))}</span></div>${parts.join('')}`;
  showError(
    stale ? words.away(count(destinations.find(({ name }) => name === 'index')?.lag ?? 0)) : undefined,
  );
}

function showError(text: string | undefined): void {
  element('error').hidden = text === undefined;
  element('error').textContent = text ?? '';
}

const updates = new EventSource('/updates');
updates.addEventListener('message', ({ data }: MessageEvent<string>) => {
  last = JSON.parse(data) as DashboardUpdate;
  draw();
});
updates.addEventListener('error', () => showError(WORDS[language()].lost));
addEventListener('resize', () => Object.values(charts).forEach((chart) => chart.resize()));
initPage(draw);
