/** Receives what the SDKs of OpenTelemetry and Sentry export, on loopback, and keeps it in memory. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { createGunzip } from 'node:zlib';

type Attributes = { key: string; value: { stringValue?: string } }[];

interface Span {
  service: string;
  user: string | undefined;
  name: string;
  traceId: string;
  spanId: string;
  parentSpanId?: string;
  links: { traceId: string; spanId: string }[];
  status: { code: number };
}

const attribute = (all: Attributes, name: string) => all.find(({ key }) => key === name)?.value.stringValue;

export async function startCollector() {
  const spans: Span[] = [];
  const errors: { handler: string; user: string | undefined; message: string }[] = [];

  function addSpans(body: string): void {
    for (const { resource, scopeSpans } of JSON.parse(body).resourceSpans) {
      const service = attribute(resource.attributes, 'service.name');
      for (const scope of scopeSpans)
        for (const span of scope.spans) spans.push({ ...span, service, user: attribute(span.attributes, 'user.id') });
    }
  }

  function addErrors(envelope: string): void {
    for (const line of envelope.trim().split('\n')) {
      const { exception, tags, user } = JSON.parse(line);
      if (exception) errors.push({ handler: tags?.handler, user: user?.id, message: exception.values.at(-1).value });
    }
  }

  const server = createServer(async (request, response) => {
    const body = request.headers['content-encoding'] === 'gzip' ? request.pipe(createGunzip()) : request;
    // A process can be killed while it exports.
    await text(body).then(request.url === '/v1/traces' ? addSpans : addErrors, () => {});
    response.end('{}');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://${address}`,
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: `http://${address}/v1/traces`,
    OTEL_BSP_SCHEDULE_DELAY: '50',
    SENTRY_DSN: `http://key@${address}/1`,
  };
  return { spans, errors, env, close: () => server.close() };
}
