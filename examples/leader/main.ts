// Elects a leader, and a new one when the leader fails or leaves.
import { createElection } from 'isogossip/election';
import { followGoLeader } from 'isogossip/election/go';
import { peers, start } from '../common/member.ts';
import { terminal } from '../common/terminal.ts';

const cluster = await start();
const election = await createElection(cluster, { name: 'example', voters: peers });
election.on('elected', ({ token }) => console.log(`I am the leader, with token ${token}`));
election.on('lost', ({ token }) => console.log(`I am no longer the leader (token ${token})`));
election.on('change', ({ leader }) => console.log(leader ? `the leader is ${leader.name}` : 'there is no leader'));

// Go peers run their own election among the members with this metadata. Vote in it, and print its result.
const go = followGoLeader(cluster, { eligible: ({ metadata }) => metadata.dc === 'development' });
go.on('change', ({ leader }) => console.log(`Go peers follow ${leader?.member.id ?? 'nobody'}`));

const commands = {
  leader: () => console.log(election.leader ? `the leader is ${election.leader.name}` : 'there is no leader'),
  resign: () => election.resign(),
};
terminal(cluster, commands);
