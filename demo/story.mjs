/**
 * The demo without a terminal: the same three members, a fixed story, plain lines, and an end. It waits for what the members
 * report, never for time to pass, and fails if something does not happen.
 */

/** Far above what each step takes, for a busy machine. */
const STEP_MS = 45_000;

/** Tells the story. @param page - of `openPage()`. @throws when a step does not come to pass. */
export async function story(members, page) {
  const { url, dashboardUrl } = page;
  const startedMs = performance.now();
  const say = (text) => console.log(`${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)} s  ${text}`);
  const [ada, ben, cleo] = members.all;
  const leader = () => members.all.find(({ leads }) => leads);
  const believes =
    (observer, subject, ...states) =>
    () =>
      states.includes(observer.others.get(subject.id)?.state);
  const all =
    (...conditions) =>
    () =>
      conditions.every((holds) => holds());
  const interrupted = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.once(signal, () => interrupted.abort(new Error(`interrupted by ${signal}`)));
  }
  const until = (what, holds) => untilHolds(members, what, holds, interrupted.signal, STEP_MS);

  members.on('log', say);
  try {
    console.log(
      'isogossip: three members in three processes on this host, encrypted (AES-256-GCM) and compressed (snappy).',
    );
    console.log('Run the demo in a terminal to watch the membership live and kill members yourself.');
    console.log(`Open ${url} in a browser: the tab joins as a member, and the demo runs until you close it.`);
    console.log(`The dashboard is at ${dashboardUrl}\n`);
    for (const member of members.all) {
      members.start(member);
      await until(`${member.name} to start`, () => member.phase === 'running');
    }
    const pairs = members.all.flatMap((one) =>
      members.all.filter((other) => other !== one).map((other) => [one, other]),
    );
    const everybody = all(...pairs.map(([one, other]) => believes(one, other, 'alive')));
    await until('all members to discover each other', everybody);
    console.log('\nAll members know each other.\n');

    const greeting = members.broadcast(ada);
    const heard = (member, text) => () => member.heard.includes(text);
    await until('the broadcast to arrive', all(heard(ben, greeting), heard(cleo, greeting)));

    await until('a leader to be elected', leader);
    const victim = leader();
    const { name } = victim;
    const survivors = members.all.filter((member) => member !== victim);
    console.log(`\n${name} is the leader. The others must replace it when it crashes.\n`);
    members.kill(victim);
    await until(`${name} to be suspected`, all(...survivors.map((one) => believes(one, victim, 'suspect', 'dead'))));
    console.log('         (a suspect member has a few seconds to prove it is alive; a killed one cannot)');
    await until(`${name} to be dead`, all(...survivors.map((one) => believes(one, victim, 'dead'))));
    await until(`${name} to be gone`, () => victim.phase === 'stopped');
    await until('a new leader to be elected', leader);
    console.log(`\n${leader().name} has taken over as the leader.\n`);

    members.start(victim);
    await until(`${name} to be back`, everybody);
    const again = members.broadcast(victim);
    await until('the second broadcast to arrive', all(...survivors.map((one) => heard(one, again))));
    console.log(`\n${name} is back with the same id, and its broadcast reached all members.`);
    // A tab is no member while it reloads, or while both gateways are down.
    const noTabs = () => members.tabs().length === 0 && !page.isOpen();
    if (!noTabs()) {
      console.log(`The demo keeps running until the last tab is closed: ${url}\n`);
      await untilHolds(members, 'the tabs to close', noTabs, interrupted.signal);
    }
    console.log('The demo is over. All members now leave.\n');
  } finally {
    await members.stop();
    say('all member processes have exited');
  }
}

/** @param timeoutMs - absent: for ever. */
function untilHolds(members, what, holds, signal, timeoutMs) {
  return new Promise((resolve, reject) => {
    const finish = (settle, value) => {
      clearTimeout(timer);
      members.off('changed', look);
      signal.removeEventListener('abort', onAbort);
      settle(value);
    };
    const look = () => holds() && finish(resolve);
    const onAbort = () => finish(reject, signal.reason);
    const late = () => finish(reject, new Error(`timed out after ${timeoutMs / 1000} s waiting for ${what}`));
    const timer = timeoutMs && setTimeout(late, timeoutMs);
    members.on('changed', look);
    signal.addEventListener('abort', onAbort);
    if (signal.aborted) onAbort();
    else look();
  });
}
