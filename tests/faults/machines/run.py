"""Upgrades a live shop on Kubernetes and kills each machine while the shop sells, and then checks every guarantee."""

import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress

from tests.faults.machines import host_load, visitors
from tests.faults.machines.cluster import DOMAIN, HOST_ADDRESS, STATE, WORKERS, Cluster
from tests.faults.machines.report import REQUIRED, MachineRule, Report, longest_gap_s
from tests.faults.machines.shop import FORWARDS, RELEASE, KubernetesShop
from tests.support.chaos.actor import Actor
from tests.support.chaos.checker import END_S_MAX, Violation, check_orders
from tests.support.chaos.healing import Healing
from tests.support.chaos.history import Disturbance, Recorder
from tests.support.chaos.inventory import Inventory
from tests.support.chaos.live import run as live
from tests.support.chaos.live.journal import Deeds
from tests.support.chaos.live.owner import Desk, Owner
from tests.support.chaos.live.providers import Providers
from tests.support.chaos.observer import Observer
from tests.support.chaos.run import FINISH_S
from tests.support.chaos.shop_client import ShopClient
from tests.support.fake_stripe import FakeStripe
from tests.support.mail_server import MailServer
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

CUSTOMERS = 12
EDITIONS = 200
SIMULATED_ORDERS = 20
# A machine is partitioned for this long before it is killed. Its leaders still believe that they lead.
CUT_OFF_S = 10.0
DEAD_S = 90.0
# Kubernetes evicts all pods of a machine after 350 s.
LONG_DEAD_S = 400.0
HEALING_S = 120.0
IDLE_S = 60.0
CHORES_INTERVAL_S = 30.0
_SETTINGS = {"BILL_READ_INTERVAL_S": "10", "PROVIDER_EVENTS_INTERVAL_S": "10", "PAYMENT_CARD_SUCCESS_RATE": "1"}
_EXPECTED_ALARMS = ("a bill needs the owner's attention",)


def run(seed: int, say: Callable[[str], None], before_removal: Callable[[], None], *, upgrade_only: bool) -> Report:
    with (
        Cluster(FORWARDS) as cluster,
        FakeStripe(host=HOST_ADDRESS) as stripe,
        MailServer(host=HOST_ADDRESS) as mail,
        ExitStack() as stack,
    ):
        stack.callback(before_removal)
        # The chores keep the logs too, but they start only after the installation.
        stack.callback(cluster.keep_logs)
        secrets = {"STRIPE_SECRET_KEY": stripe.key, "SMTP_URL": f"{mail.url}?tls=off"}
        shop = KubernetesShop(cluster, secrets, _SETTINGS | {"STRIPE_API_BASE": stripe.url})
        say(f"the cluster is ready; installing {RELEASE}")
        shop.install()
        observer = stack.enter_context(Observer(shop))
        return _Run(seed, cluster, shop, observer, say).perform(stripe, mail, upgrade_only=upgrade_only)


class _Run:
    """Has the attributes of tests.support.chaos.run.Stage that customers and the final settlement use."""

    def __init__(
        self, seed: int, cluster: Cluster, shop: KubernetesShop, observer: Observer, say: Callable[[str], None]
    ) -> None:
        self._seed, self._cluster, self._shop, self._observer, self.say = seed, cluster, shop, observer, say
        self.inventory = Inventory(EDITIONS, seed, live.METHODS)
        self.closing = threading.Event()
        self._violations: list[Violation] = []
        self._machines_killed = 0
        self._steps: list[tuple[float, str]] = []
        self._open_shop()
        observer.write_inventory(self.inventory.copies(), self.inventory.prices_cents())
        self._before = observer.gather(set(), settle_s=END_S_MAX)
        self.recorder = Recorder({title: level.copies for title, level in self._before.stock.items()})
        self.shop = ShopClient(443, self.recorder, visitors.IngressConnection)
        self._healing = Healing(self.shop, self.recorder, lambda: shop.database_url, list)
        # The Ingress does not serve this route.
        del self._healing.checks["/readyz"]

    def perform(self, stripe: FakeStripe, mail: MailServer, *, upgrade_only: bool) -> Report:
        eventually(lambda: len(mail.messages) == SIMULATED_ORDERS, "the simulated orders have their receipts")
        mail.messages.clear()
        eventually(
            lambda: not self._healing.checks["recommendations"]([]), "the books are indexed", 120, pause_s_max=1.0
        )
        history, deeds, desk, seed = self.recorder.history, Deeds(), Desk(self.recorder), self._seed
        providers = Providers(seed, self.closing, stripe, mail)
        office = {"desk": desk, "observer": self._observer, "stripe": stripe, "deeds": deeds}
        customers = [visitors.UnhurriedCustomer(seed + n, self, stripe, deeds) for n in range(CUSTOMERS)]
        samples: list[host_load.Sample] = []
        with self._chores(providers), host_load.sampled(self.recorder.now_s, samples):
            with self._working(customers) as start:
                with self._phase(f"the upgrade from {RELEASE}"):
                    self._shop.upgrade(self._step)
                # The owner calls the queue with this checkout's code, so the owner waits for the upgrade.
                start(visitors.UnhurriedOwner(seed, self.closing, **office))
                if not upgrade_only:
                    self._kill_each_machine()
                # The report says what is missing.
                with suppress(AssertionError):
                    eventually(lambda: all(deeds.counts()[it] for it in REQUIRED), "the owner's work", live.LINGER_S)
                history.healed_at_s = self.recorder.now_s()
            world = live.World(self._observer, stripe, mail, desk.accounts)
            outcome, violations = live.settle(self, world, providers, Owner(seed, self.closing, **office))
            evidence = self._observer.gather(history.order_ids(), settle_s=END_S_MAX).since(self._before)
            evidence.alarms = [it for it in self._shop.alarms() if not any(one in it for one in _EXPECTED_ALARMS)]
            history.save(STATE / "history.json")
            self._violations += check_orders(history, evidence) + violations
            self._audit()
            idle_cores = None if upgrade_only else self._idle_cores()
        renewals = len(self._shop.certificates) - 1
        if not upgrade_only:
            self._restore(outcome, world)
        return Report(
            history=history,
            violations=self._violations,
            deeds=deeds.counts(),
            machines_killed=self._machines_killed,
            idle_cores=idle_cores,
            certificate_renewals=renewals,
            host_samples=samples,
            steps=self._steps,
        )

    def _step(self, what: str) -> None:
        self._steps.append((self.recorder.now_s(), what))
        self.say(f"  {what}")

    def _open_shop(self) -> None:
        """Sells a few books with simulated payments, so that payment has captures to keep, and then goes live."""
        with visitors.browser() as browser:
            eventually(lambda: browser.get("/books").is_success, "the Ingress serves the shop", 120, pause_s_max=1.0)
            assert "components" not in browser.get("/readyz").text, "the clusters' state is not public"
            for _ in range(SIMULATED_ORDERS):
                response = browser.post("/checkout", json=order_body(("Book B", 1)))
                assert response.json().get("status") == "Order Approved", response.text
            self._observer.write_settings(live.SETTINGS)
            eventually(lambda: browser.get("/shop").json().get("live"), "the shop is live")
        link = self._shop.command("back-office", "link", workload="back-office")
        visitors.set_password(re.findall(rf"https://{DOMAIN}/\S+", link)[0])
        assert visitors.can_log_in()

    def _idle_cores(self) -> float:
        used_s, began_s = self._cluster.cpu_s(), time.monotonic()
        time.sleep(IDLE_S)
        cores = (self._cluster.cpu_s() - used_s) / (time.monotonic() - began_s)
        self.say(f"idle, the three workers take {cores:.2f} core")
        return cores

    def _kill_each_machine(self) -> None:
        (postgres,) = self._shop.placement()["postgres"].values()
        second, third = (worker for worker in WORKERS if worker != postgres)
        with self._phase(f"{second} is dead for {DEAD_S:.0f} s"):
            self._kill(second, DEAD_S)
            self._cluster.boot(second)
        with self._phase(f"{postgres}, with PostgreSQL, is dead for {LONG_DEAD_S:.0f} s"):
            self._kill(postgres, LONG_DEAD_S)
            self._cluster.boot(postgres)
        with self._phase(f"{third} is replaced with empty disks"):
            self._kill(third, DEAD_S)
            self._shop.replace_machine(third)

    @contextmanager
    def _phase(self, what: str) -> Iterator[None]:
        assert self.recorder.wait_for_outcomes(50, 120), "the shop does not sell"
        placement = self._shop.placement()
        for worker in WORKERS:
            self.say(
                f"  {worker}: {' '.join(sorted(app for app, pods in placement.items() if worker in pods.values()))}"
            )
        self.say(what)
        began_s = self.recorder.now_s()
        yield
        self._shop.wait_until_ready()
        self._cluster.share_cpu_equally()
        try:
            self._healing.wait(what, HEALING_S)
        except TimeoutError as error:
            self._violations.append(Violation(MachineRule.NOT_RECOVERED, str(error)))
        self.recorder.disturbed(Disturbance(what, True, began_s, self.recorder.now_s()))
        gap_s = longest_gap_s(self.recorder.history, began_s, self.recorder.now_s())
        self.say(f"  recovered; longest gap {gap_s:.1f} s; {len(self.recorder.history.purchases)} orders so far")

    def _kill(self, worker: str, dead_s: float) -> None:
        began_s = time.monotonic()
        self._step(f"{worker} is partitioned")
        self._cluster.cut_off(worker)
        time.sleep(CUT_OFF_S)
        self._step(f"{worker} is killed")
        self._cluster.kill(worker)
        self._machines_killed += 1
        self._shop.wait_until_moved(worker)
        self._step(f"the stateless pods have moved after {time.monotonic() - began_s:.0f} s")
        self._expect(visitors.can_log_in, MachineRule.LOCKED_OUT, worker)
        time.sleep(max(0.0, began_s + dead_s - time.monotonic()))
        self._step(f"{worker} returns")

    def _audit(self) -> None:
        errors = [""]

        def is_clean() -> bool:
            try:
                self.say(self._shop.command("audit").strip())
            except RuntimeError as error:
                errors.append(str(error))
                # Status 2 means that the audit could not read everything yet.
                return "exited with 2" not in errors[-1]
            errors.append("")
            return True

        self._expect(is_clean, MachineRule.AUDIT, "it cannot read the shop")
        if errors[-1]:
            self._violations.append(Violation(MachineRule.AUDIT, errors[-1]))

    def _restore(self, before: live.Outcome, world: live.World) -> None:
        self.say("restoring the shop from a backup")
        self._shop.back_up_and_restore()
        self._audit()
        after = world.outcome()
        if (after.records.keys(), after.stock) != (before.records.keys(), before.stock):
            detail = f"{len(after.records)} of {len(before.records)} orders"
            self._violations.append(Violation(MachineRule.RESTORE, "orders and stock", detail))
        self._expect(visitors.can_log_in, MachineRule.LOCKED_OUT, "after the restore")

    def _expect(self, condition: Callable[[], bool], rule: MachineRule, subject: str) -> None:
        try:
            eventually(condition, subject, 120, pause_s_max=2.0)
        except AssertionError:
            self._violations.append(Violation(rule, subject))
            self.say(f"  VIOLATION {self._violations[-1]}")

    @contextmanager
    def _working(self, actors: list[Actor]) -> Iterator[Callable[[Actor], None]]:
        """Yields a function that starts one more actor."""
        with closing(self.shop), ExitStack() as joins:

            def start(actor: Actor) -> None:
                actor.start()
                joins.callback(actor.join, FINISH_S)

            try:
                for actor in actors:
                    start(actor)
                yield start
            finally:
                self.closing.set()

    @contextmanager
    def _chores(self, providers: Providers) -> Iterator[None]:
        """Keeps the run's own certificate current, keeps the logs, and lets abandoned payment pages expire."""
        done = threading.Event()

        def work() -> None:
            while not done.wait(CHORES_INTERVAL_S):
                providers.expire_pages()
                self._cluster.keep_logs()
                with suppress(RuntimeError):
                    self._shop.renew_certificate()

        thread = threading.Thread(target=work, name="chores")
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
