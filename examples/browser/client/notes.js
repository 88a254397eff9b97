import { connect, defineMessage } from '/isogossip.js';

const element = (id) => document.getElementById(id);
const note = defineMessage('note');
const client = connect('/gossip');

function add(text) {
  const item = Object.assign(document.createElement('li'), { textContent: text });
  element('notes').append(item);
  if (element('notes').children.length > 50) element('notes').firstChild.remove();
  return item;
}

function showBoard(board) {
  board.on(note, ({ data }) => add(data));
  board.on('gap', () => add('(notes may be missing here)'));

  function showState() {
    element('state').textContent = board.receiving ? `Tabs on this page: ${board.users().size}` : 'not connected';
  }
  board.on('presence', showState);
  board.on('receiving', showState);
  showState();

  element('form').addEventListener('submit', (event) => {
    event.preventDefault();
    const { value } = element('text');
    element('text').value = '';
    // A subscription does not receive its own messages, and `publish` waits while the tab is not connected.
    const item = add(`${value} (waiting)`);
    board.publish(note, value).then(
      () => (item.textContent = value),
      (error) => (item.textContent = `${value} (failed: ${error.message})`),
    );
  });
  element('add').disabled = false;
}

// This fails if the server refuses the channel, or if the page closes before it has connected.
const showFailure = (error) => element('state').replaceChildren(`not connected: ${error.message}`);
client.subscribe('board', { presence: true }).then(showBoard, showFailure);
