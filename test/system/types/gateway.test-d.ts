/** The types that a gateway infers from its options. */
import { type Cluster, defineMessage, defineRequest, type MessageType, type Schema } from 'isogossip';
import {
  type Admission,
  type Authorize,
  type AuthorizeChannel,
  type ConnectionRequest,
  createGateway,
  type Exposed,
  type GatewayOptions,
  type OnPublish,
  type PublishEvent,
  type Verdict,
} from 'isogossip/gateway';
import { startServer } from 'isogossip/server';
import { expectTypeOf, test } from 'vitest';

declare const cluster: Cluster;
declare const Text: Schema<{ text: string }>;
declare const Point: Schema<{ x: number }>;
const note = defineMessage('note', Text);
const title = defineMessage('title', Text);
const move = defineMessage(200, Point);
const notice = defineMessage('notice', Point);
const rename = defineRequest<string, void>('rename');

test("the data of a server's onPublish narrows by type", () => {
  void startServer({
    onPublish({ type, data }) {
      expectTypeOf(type).toEqualTypeOf<'note' | 'title' | 200>();
      if (type === 200) expectTypeOf(data).toEqualTypeOf<{ x: number }>();
      else expectTypeOf(data).toEqualTypeOf<{ text: string }>();
    },
    expose: [note, title, { message: move }, rename, { message: notice, receiveOnly: true }, { store: 'default' }],
    presence: Point,
  });
});

test('a check of type narrows destructured data', () => {
  void startServer({
    expose: [note, move, rename],
    presence: Point,
    logger: { warn() {}, error() {} },
    onPublish: ({ type, data }) => (type === 'note' ? data.text : data.x),
  });
});

test('an array in a variable keeps every name', () => {
  const expose = [note, title];
  void startServer({
    expose,
    onPublish: ({ type }) => expectTypeOf(type).toEqualTypeOf<'note' | 'title'>(),
  });
});

test('a stated data type needs a stated name to narrow', () => {
  const loose = defineMessage<string>('loose');
  const exact = defineMessage<number, number, 'exact'>('exact');
  void startServer({
    expose: [loose, exact],
    onPublish({ type, data }) {
      expectTypeOf(data).toEqualTypeOf<string | number>();
      if (type === 'loose') expectTypeOf(data).toEqualTypeOf<string>();
    },
  });
});

test('authorize may return null', () => {
  void createGateway(cluster, { authorize: ({ ticket }) => (ticket ? { user: ticket } : null) });
  void createGateway(cluster, { authorize: async ({ ticket }) => (ticket ? { user: ticket } : 'please log in') });
});

test('an Authorize can be called and wrapped', () => {
  void (async (authorize: Authorize, request: ConnectionRequest) => {
    expectTypeOf(await authorize(request)).toEqualTypeOf<Verdict>();
  });
  expectTypeOf<GatewayOptions['authorize']>().toEqualTypeOf<Authorize | undefined>();
  void createGateway(cluster, { authorize: ({ signal }) => (signal.aborted ? null : true) });
});

test('an AuthorizeChannel can read the signal', () => {
  const authorizeChannel: AuthorizeChannel = ({ user, signal }, name) => name === user && !signal.aborted;
  void createGateway(cluster, { authorizeChannel });
  expectTypeOf<Parameters<AuthorizeChannel>[0]['signal']>().toEqualTypeOf<AbortSignal>();
});

test('annotated options and generic wrappers compile', () => {
  const onPublish: OnPublish = ({ data }: PublishEvent) => expectTypeOf(data).toBeUnknown();
  const authorize: Authorize = () => true;
  const expose: Exposed[] = [note];
  const options: GatewayOptions = { authorize, onPublish, expose };
  void createGateway(cluster, options);
  void createGateway(cluster, { ...options, expose: [note, move] });
  void createGateway(cluster, { expose, onPublish: (event) => event satisfies PublishEvent });
  void createGateway(cluster, { expose: [], onPublish: ({ data }) => expectTypeOf(data).toBeUnknown() });
  void createGateway(cluster, { expose: [note, move], onPublish: ({ data }) => (data as { text: string }).text });

  void (<T extends Admission>(find: () => T) => createGateway(cluster, { authorize: find }));
  void (<A extends Authorize>(check: A) => createGateway(cluster, { authorize: check }));
  void (<T>(message: MessageType<T>) => createGateway(cluster, { expose: [message], onPublish: ({ id }) => id }));
  void (<T>(message: MessageType<T>) => createGateway(cluster, { expose: [message], onPublish }));

  let either = note;
  either = title;
  const list = [either];
  list.push(title, defineMessage<{ text: string }>('other'));
  expectTypeOf(note).toExtend<MessageType<{ text: string }>>();

  // @ts-expect-error
  void createGateway(cluster, { expose: [{ message: note, recieveOnly: true }] });
});
