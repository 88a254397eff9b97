/** Evaluates the page's alerts with promtool: each fires for its own fault, and none for a passing one. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { FOLDER, recipe } from './recipes.js';

/** One sample a minute, in promtool's notation: `START+STEPxCOUNT`. */
type Series = Record<string, string>;

const HEALTHY: Series = {
  ...Object.fromEntries((recipe('alerts.yml').match(/(?<=isogossip_)\w+/g) ?? []).map((name) => [name, '0+0x30'])),
  channels_hubs: '2+0x30',
  backend_calls_total: '0+100x30',
  backend_call_ms_total: '0+500x30',
  store_unsaved: '3+0x30',
  packets_sealed_total: '0+6000x30',
};

const FAULTS: [alert: string, Series][] = [
  ['IsogossipClusterSplit', { channels_hubs: '1+0x30' }],
  ['IsogossipMembersDying', { deaths_declared_total: '0+1x30' }],
  ['IsogossipBackendDown', { backend_down: '1+0x30', backend_calls_total: '9+0x30', backend_call_ms_total: '9+0x30' }],
  ['IsogossipBackendSlow', { backend_call_ms_total: '0+30000x30' }],
  ['IsogossipJobNotDone', { schedule_failed_total: '0+0x4 1+0x25' }],
  ['IsogossipJobNotDone', { schedule_overdue: '1+0x30' }],
  ['IsogossipStoreNotSaved', { store_saves_failed_total: '0+2x30' }],
  ['IsogossipHandlersFailing', { handlers_failed_total: '0+7x30' }],
  ['IsogossipMessagesLost', { messages_possibly_lost_total: '0+1x30' }],
  ['IsogossipMessagesLost', { broadcast_gaps_total: '0+1x30' }],
  ['IsogossipMessagesLost', { channels_links_lost_total: '0+1x30' }],
  ['IsogossipKeyNeedsRotation', { packets_sealed_total: '0+20000000000x30' }],
];

function promtool(...args: string[]): void {
  const { status, stdout, stderr } = spawnSync('promtool', args, { cwd: FOLDER, encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
}

/** Checks which alerts fire within half an hour, when one of two replicas has a fault. */
function expectAlerts(fault: Series, alerts: string[]): void {
  const input_series = [HEALTHY, { ...HEALTHY, ...fault }].flatMap((replica, i) =>
    Object.entries(replica).map(([name, values]) => ({
      series: `isogossip_${name}{job="shop",instance="${i}"}`,
      values,
    })),
  );
  const fired = {
    expr: 'max by (alertname) (max_over_time(ALERTS{alertstate="firing"}[30m]))',
    eval_time: '30m',
    exp_samples: alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
  };
  const tests = [{ interval: '1m', input_series, promql_expr_test: [fired] }];
  writeFileSync(`${FOLDER}alerts.test.yml`, stringify({ rule_files: ['alerts.yml'], tests }));
  promtool('test', 'rules', 'alerts.test.yml');
}

test('the rules are valid, and each has a test', () => {
  promtool('check', 'rules', 'alerts.yml');
  const rules: { alert: string }[] = parse(recipe('alerts.yml')).groups[0].rules;
  expect(rules.map(({ alert }) => alert)).toEqual([...new Set(FAULTS.map(([alert]) => alert))]);
});

test.each(FAULTS)('only %s fires for %o', (alert, fault) => expectAlerts(fault, [alert]));

test('one crash and a short outage fire no alert', () => {
  const once = '0+0x4 1+0x25';
  const fault = {
    channels_hubs: '2+0x4 1 1 2+0x23',
    backend_down: '0+0x4 1 0+0x24',
    deaths_declared_total: once,
    channels_links_lost_total: once,
    store_saves_failed_total: once,
    handlers_failed_total: '0+0x4 500+0x25',
  };
  expectAlerts(fault, []);
});
