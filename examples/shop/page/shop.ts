// The shop page: a few products and a cart. Every click is sent to the collector.

import type { ShopEvent, Step } from '../shop-event.ts';
import { language, renderPicture, initPage, type Product, won, WORDS } from './words.ts';

interface Offer {
  readonly collector: string;
  readonly prices: Readonly<Record<Product, number>>;
}

const { collector, prices } = (await (await fetch('/offer')).json()) as Offer;
const visitor = (sessionStorage['visitor'] ??= `you-${crypto.randomUUID().slice(0, 8)}`) as string;
const cart: Product[] = [];
let thanked = false;

/** Uses a beacon, which is delivered even if the visitor leaves the page. */
function track(step: Step, product: Product): void {
  const amount = step === 'pay' ? prices[product] : 0;
  const event: ShopEvent = { step, visitor, product, amount, source: 'direct', at: new Date().toISOString() };
  navigator.sendBeacon(collector, JSON.stringify(event));
}

function drawShelf(): void {
  const words = WORDS[language()];
  const shelf = document.querySelector('#shelf')!;
  shelf.innerHTML = (Object.keys(prices) as Product[])
    .map(
      (
        product,
      ) => `<article data-product="${product}">${renderPicture(product)}<h2>${words.names[product]}</h2>
      <p>${won(prices[product])}</p><button>${words.add}</button></article>`,
    )
    .join('');
}

function drawCart(): void {
  const words = WORDS[language()];
  const itemsByProduct = Map.groupBy(cart, (product) => product);
  const total = cart.reduce((sum, product) => sum + prices[product], 0);
  const pay = document.querySelector<HTMLElement>('#pay')!;
  pay.hidden = cart.length === 0;
  pay.textContent = words.pay(cart.length, won(total));
  document.querySelector<HTMLElement>('#cart')!.hidden = cart.length === 0 && !thanked;
  document.querySelector('#cart span')!.textContent =
    cart.length === 0
      ? words.thanks
      : [...itemsByProduct]
          .map(([product, { length }]) => `${words.names[product]}${length === 1 ? '' : ` × ${length}`}`)
          .join(', ');
}

document.querySelector('#shelf')!.addEventListener('click', ({ target }) => {
  const article = (target as Element).closest<HTMLElement>('article');
  if (article === null) return;
  const product = article.dataset['product'] as Product;
  track('view', product);
  if (!(target instanceof HTMLButtonElement)) return;
  track('cart', product);
  cart.push(product);
  drawCart();
});

document.querySelector('#pay')!.addEventListener('click', () => {
  for (const product of cart) {
    track('checkout', product);
    track('pay', product);
  }
  cart.length = 0;
  thanked = true;
  drawCart();
});

const draw = (): void => {
  drawShelf();
  drawCart();
};
initPage(draw);
draw();
