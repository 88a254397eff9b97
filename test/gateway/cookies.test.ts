import { expect, test } from 'vitest';
import { type AuthorizeRequest, decide, leafRequest } from '../../src/gateway/admission.js';

function requestWith(cookie: string): Promise<AuthorizeRequest> {
  const claim = { id: '', tags: [], metadata: {}, applicationVersion: '', ticket: '' };
  const request = leafRequest({ headers: new Headers({ cookie }) }, claim);
  return new Promise((resolve) => decide((given) => void resolve(given), request, new AbortController().signal));
}

test.each([
  ['x=1; a=s%3Aid.b%2Bc', 's:id.b+c'],
  ['a=first; a=second', 'first'],
  ['a=; a=second', ''],
  ['a="Zo%C3%AB"', 'Zoë'],
  ['a=b+c==', 'b+c=='],
  ['a=%2541', '%41'],
  ['a=100%', '100%'],
  ['a="', '"'],
  ['A=1; aa=2; a; %61=3', undefined],
  ['', undefined],
])('cookie() reads %j as %j', async (header, value) => {
  const { cookie } = await requestWith(header);
  expect([cookie('a'), cookie('constructor')]).toEqual([value, undefined]);
});

test('cookie is not enumerable, and cookies stays encoded', async () => {
  const request = await requestWith('a=1; a=%3A');
  expect(Object.keys(request)).not.toContain('cookie');
  expect(request.cookies).toEqual({ a: '%3A' });
});
