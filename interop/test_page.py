"""Drives the admin server's page in a real browser."""

import gzip
import http.server
import json
import os
import re
import shutil
import threading
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.security import make_acl, make_digest_acl
from playwright.sync_api import Browser, BrowserContext, Page, Route, expect, sync_playwright

from harness import records
from harness.ensemble import Ensemble
from harness.kazoos import kazoo
from harness.ports import free_port
from harness.records import Op
from harness.server import Server
from harness.waiting import wait_until
from harness.wire import Wire

# Busy machines may take long for anything.
PATIENCE = 30_000
SESSION = 600
"""Seconds for which sessions last without a sign of life."""
CALM = {"syncLimit": "120"}
"""Settings with which an ensemble keeps its leader on a busy machine."""
MANY = 100_000
"""Children of the largest znode."""
STRANGE = "evil.example"
"""A name that another web site could have. The browser finds this machine there."""
HTML = "<img src=x onerror=document.title='broken'>"

expect.set_options(timeout=PATIENCE)


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """Debian's Chromium."""
    chromium = shutil.which("chromium")
    if chromium is None:
        pytest.skip("chromium is not installed")
    with sync_playwright() as playwright:
        # Playwright adds what a browser needs that root runs.
        arguments = ["--disable-quic", "--disable-sync", f"--host-resolver-rules=MAP {STRANGE} 127.0.0.1"]
        browser = playwright.chromium.launch(executable_path=chromium, args=arguments, timeout=2 * PATIENCE)
        yield browser
        browser.close()


@pytest.fixture
def context(browser: Browser) -> Iterator[BrowserContext]:
    """A browser window of its own, in which no script may fail."""
    context = browser.new_context(viewport={"width": 1200, "height": 800}, accept_downloads=True)
    context.set_default_timeout(PATIENCE)
    # The page would give up on requests that tests hold back.
    context.add_init_script("AbortSignal.timeout = () => new AbortController().signal")
    errors: list[str] = []
    context.on("weberror", lambda error: errors.append(str(error.error)))
    context.on("console", lambda said: errors.append(said.text) if "Content Security" in said.text else None)
    yield context
    context.close()
    assert errors == []


@pytest.fixture
def page(context: BrowserContext) -> Page:
    return context.new_page()


@pytest.fixture(scope="module")
def site(new_module_server: Callable[..., Server]) -> Server:
    """A server whose page may change znodes. All tests of this module share it."""
    admin = {"admin.enableServer": "true", "admin.serverPort": str(free_port()), "grevy.pageEdits": "true"}
    server = new_module_server(name="page", config=admin | {"maxSessionTimeout": str(SESSION * 1000)})
    if server.kind != "grevy":
        pytest.skip("the Java server has no page")
    return server.start()


@pytest.fixture
def client(site: Server) -> Iterator[KazooClient]:
    with kazoo(site, timeout=SESSION) as client:
        yield client


def address(server: Server, place: str = "", host: str = "127.0.0.1") -> str:
    return f"http://{host}:{server.config['admin.serverPort']}/{place}"


def picture(page: Page, name: str) -> None:
    """Keeps a picture for people, if `INTEROP_PICTURES` names a folder."""
    if folder := os.environ.get("INTEROP_PICTURES"):
        page.screenshot(path=Path(folder) / f"{name}.png")


def hold(page: Page, name: str) -> Callable[[], Route]:
    """Holds back the page's next request for `api/NAME`. Returns a function that waits for this request."""
    held: list[Route] = []
    page.route(re.compile(rf"/api/{name}\b"), lambda route: route.fallback() if held else held.append(route))

    def first() -> Route:
        # Playwright runs handlers only during its own calls.
        page.wait_for_timeout(10)
        return held[0]

    return lambda: wait_until(first, f"the page asks for api/{name}")


def release(page: Page, route: Route) -> None:
    """Lets a held request go on, and waits until the page has dealt with the answer."""
    route.continue_()
    answer = route.request.response()
    assert answer is not None
    # Two more round trips take longer than the page's next step, which may be a request, too.
    page.evaluate("async () => { for (const _ of [1, 2]) await (await fetch('ready')).text(); }")


def sign_in(page: Page, password: str) -> None:
    page.get_by_role("button", name="Sign in").click()
    page.get_by_label("User").fill("bob")
    page.get_by_label("Password").fill(password)
    page.get_by_label("Password").press("Enter")


def write(page: Page, draft: str) -> None:
    page.get_by_role("button", name="Edit").click()
    page.get_by_label("New data").fill(draft)


def test_data_is_shown_as_text_json_hex_or_unpacked(site: Server, client: KazooClient, page: Page) -> None:
    number = 12345678901234567890
    bomb = gzip.compress(bytes(64 << 20))
    contents = {
        "json": f'{{"id":{number},"tags":["a","b"]}}'.encode(),
        "binary": b"\x00\xff" * 8,
        "packed": gzip.compress(b'{"in": "side"}'),
        "bomb": bomb,
        HTML: HTML.encode(),
    }
    client.create("/data", b"plain text")
    for name, content in contents.items():
        client.create(f"/data/{name}", content)
    page.goto(address(site, "#/"))
    page.get_by_role("link", name="data", exact=True).click()
    content = page.locator("#content")
    expect(content).to_have_text("plain text")
    expect(page.locator("#acl")).to_contain_text("world:anyone:cdrwa")
    for name, shown in [
        ("json", f'"id": {number}'),
        ("binary", "00 ff 00 ff"),
        ("packed", '"in": "side"'),
        (HTML, HTML),
    ]:
        page.get_by_role("link", name=name, exact=True).click()
        expect(content).to_contain_text(shown)
        picture(page, f"data-{name[:4].strip('<')}")
        page.go_back()
        expect(content).to_have_text("plain text")
    expect(page).to_have_title("Grevy")
    page.goto(address(site, "#/data/bomb"))
    expect(page.locator("#note")).to_contain_text("the first 4.0 MiB")
    page.locator("#format").select_option("hex")
    expect(content).to_contain_text("1f 8b 08")


def test_large_families_are_shown_a_page_at_a_time(new_server: Callable[..., Server], page: Page) -> None:
    # In the shared server, these znodes would slow down the download of a snapshot.
    server = new_server(config={"admin.enableServer": "true", "admin.serverPort": str(free_port())})
    if server.kind != "grevy":
        pytest.skip("the Java server has no page")
    with Wire(server.start().port) as wire:
        wire.connect()
        size = 1000
        wire.ok(Op.CREATE, records.create("/many"))
        for start in range(0, MANY, size):
            names = (f"/many/n{number:06}" for number in range(start, start + size))
            wire.ok(Op.MULTI, records.multi([(Op.CREATE, records.create(name)) for name in names]))
    page.goto(address(server, "#/many"))
    rows = page.locator("#children tr")
    expect(page.locator("#total")).to_have_text("100,000")
    expect(rows).to_have_count(100)
    page.get_by_role("button", name="Show more").click()
    expect(rows).to_have_count(200)
    page.locator("#filter").fill("N09999")
    expect(page.locator("#total")).to_have_text("100,000, 10 match")
    expect(rows).to_have_count(10)
    # By keyboard alone: from the filter to the second name, into the znode, and up again.
    page.locator("#filter").press("Tab")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    expect(page.locator("#crumbs")).to_contain_text("n099991")
    page.locator("#save").blur()
    page.keyboard.press("ArrowLeft")
    expect(rows).to_have_count(100)


def test_locks_are_shown_as_queues(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/locks")
    with kazoo(site, timeout=SESSION) as other:
        client.create("/locks/b-lock-", ephemeral=True, sequence=True)
        other.create("/locks/a-lock-", ephemeral=True, sequence=True)
        page.goto(address(site, "#/locks"))
        rows = page.locator("#children tr")
        expect(rows.nth(0)).to_contain_text("b-lock-0000000000")
        expect(rows.nth(0)).to_contain_text("holder")
        expect(rows.nth(1)).to_contain_text("waits, 2")
        expect(rows.nth(1)).to_contain_text("127.0.0.1:")
        picture(page, "queue")
        page.get_by_role("link", name="a-lock-0000000001").click()
        expect(page.locator("#holder")).to_contain_text("held by 127.0.0.1:")
        page.go_back()
        expect(rows).to_have_count(2)
        # The page hears of the next holder by itself.
        client.delete("/locks/b-lock-0000000000")
        expect(rows).to_have_count(1)
        expect(rows.nth(0)).to_contain_text("a-lock-0000000001")
        expect(rows.nth(0)).to_contain_text("holder")


def test_changes_are_shown_as_they_happen(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/live", b"one")
    page.goto(address(site, "#/live"))
    expect(page.locator("#live")).to_have_text("as they happen")
    client.set("/live", b"two")
    expect(page.locator("#content")).to_have_text("two")
    client.create("/live/child")
    expect(page.get_by_role("link", name="child", exact=True)).to_be_visible()
    expect(page.locator("#changes")).to_contain_text("created /live/child")
    client.delete("/live", recursive=True)
    expect(page.get_by_role("alert")).to_have_text("/live does not exist")


def test_users_see_what_access_control_lists_allow(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/secret", b"treasure", acl=[make_digest_acl("bob", "pass wörd", all=True)])
    page.goto(address(site, "#/secret"))
    expect(page.get_by_role("alert")).to_contain_text("does not allow you this")
    sign_in(page, "pass wörd")
    expect(page.locator("#content")).to_have_text("treasure")
    expect(page.locator("#user")).to_have_text("digest:bob · sign out")
    page.reload()
    expect(page.locator("#content")).to_have_text("treasure")
    page.locator("#user").click()
    expect(page.get_by_role("alert")).to_contain_text("does not allow you this")
    expect(page.locator("#content")).to_be_hidden()


@pytest.fixture
def guarded(new_server: Callable[..., Server]) -> Server:
    """A server that serves only bob, once `start_with` has given him a password."""
    admin = {"admin.enableServer": "true", "admin.serverPort": str(free_port()), "sessionRequireClientSASLAuth": "true"}
    admin["authProvider.sasl"] = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
    server = new_server(config=admin)
    if server.kind != "grevy":
        pytest.skip("the Java server has no page")
    return server


def start_with(server: Server, password: str) -> None:
    jaas = server.folder / "jaas.conf"
    module = "org.apache.zookeeper.server.auth.DigestLoginModule"
    jaas.write_text(f'Server {{ {module} required user_bob="{password}"; }};')
    server.properties["java.security.auth.login.config"] = str(jaas)
    server.start()


def test_old_passwords_are_refused_with_the_next_step(guarded: Server, page: Page) -> None:
    start_with(guarded, "first")
    page.goto(address(guarded, "#/"))
    expect(page.get_by_role("alert")).to_contain_text("serves only users who sign in")
    page.get_by_role("button", name="Sign in").click()
    page.get_by_label("User").fill("bob")
    for password, is_right in [("wrong", False), ("first", True)]:
        page.get_by_label("Password").fill(password)
        page.get_by_label("Password").press("Enter")
        expect(page.locator("#denied")).to_be_hidden() if is_right else expect(page.locator("#denied")).to_be_visible()
    expect(page.locator("#acl")).to_contain_text("world:anyone")
    guarded.stop()
    expect(page.locator("#trouble")).to_contain_text("does not answer")
    start_with(guarded, "second")
    expect(page.locator("#trouble")).to_contain_text("Sign in again")
    expect(page.locator("#user")).to_have_text("Sign in again")


def test_late_refusal_of_a_stranger_signs_nobody_out(guarded: Server, page: Page) -> None:
    start_with(guarded, "first")
    held = hold(page, "znode")
    page.goto(address(guarded, "#/"))
    request = held()
    sign_in(page, "first")
    expect(page.locator("#acl")).to_contain_text("world:anyone")
    release(page, request)
    expect(page.locator("#user")).to_have_text("digest:bob · sign out")
    expect(page.locator("#trouble")).to_be_hidden()


def test_late_answer_about_a_stranger_leaves_user_and_draft(site: Server, page: Page) -> None:
    held = hold(page, "visitor")
    page.goto(address(site, "#/"))
    request = held()
    sign_in(page, "any")
    write(page, "draft")
    release(page, request)
    expect(page.get_by_label("New data")).to_be_visible()
    expect(page.locator("#user")).to_have_text("digest:bob · sign out")


def test_drafts_survive_signing_in_but_not_out(site: Server, page: Page) -> None:
    page.goto(address(site, "#/"))
    write(page, "draft")
    held = hold(page, "visitor")
    sign_in(page, "cancelled")
    request = held()
    page.locator("#leave").click()
    release(page, request)
    expect(page.locator("#user")).to_have_text("Sign in")
    sign_in(page, "any")
    expect(page.locator("#user")).to_have_text("digest:bob · sign out")
    expect(page.get_by_label("New data")).to_be_visible()
    expect(page.get_by_label("New data")).to_have_value("draft")
    page.locator("#user").click()
    expect(page.get_by_label("New data")).to_be_hidden()


@pytest.mark.parametrize("change", ["set", "conflict", "create", "delete"])
def test_late_answer_to_a_change_leaves_the_next_draft(
    site: Server, client: KazooClient, page: Page, change: str
) -> None:
    first, second = f"/late-{change}/first", f"/late-{change}/second"
    client.create(first, b"one", makepath=True)
    client.create(second, b"two")
    held = hold(page, "edit")
    page.goto(address(site, f"#{first}"))
    if change == "delete":
        page.once("dialog", lambda dialog: dialog.accept())
        page.get_by_role("button", name="Delete").click()
    elif change == "create":
        page.get_by_role("button", name="New child").click()
        page.get_by_label("Name", exact=True).fill("new")
        page.get_by_role("button", name="Create").click()
    else:
        write(page, "mine")
        page.get_by_role("button", name="Save").click()
    request = held()
    if change == "conflict":
        client.set(first, b"theirs")
    page.goto(address(site, f"#{second}"))
    expect(page.locator("#content")).to_have_text("two")
    write(page, "draft")
    release(page, request)
    expect(page.locator("#conflict")).to_be_hidden()
    if change == "conflict":
        expect(page.locator("#trouble")).to_contain_text(f"Your change of {first} was not confirmed")
    page.get_by_role("button", name="Save").click()
    expect(page.locator("#content")).to_have_text("draft")
    assert client.get(second)[0] == b"draft"
    left = client.get(first)[0] if client.exists(first) else None
    assert left == {"set": b"mine", "conflict": b"theirs", "create": b"one", "delete": None}[change]


def test_znode_cannot_be_changed_before_it_is_shown(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/before", b"old")
    client.create("/after", b"new")
    page.goto(address(site, "#/before"))
    expect(page.get_by_role("button", name="Delete")).to_be_visible()
    page.route(re.compile("/api/znode.*after"), lambda route: route.abort())
    page.goto(address(site, "#/after"))
    expect(page.locator("#trouble")).to_contain_text("does not answer")
    for part in ["#content", "#edit", "#add", "#delete"]:
        expect(page.locator(part)).to_be_hidden()


def test_draft_is_sent_once_and_replaces_no_other_znode(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/again", b"old")
    held = hold(page, "edit")
    page.goto(address(site, "#/again"))
    write(page, "mine")
    client.delete("/again")
    client.create("/again", b"another")
    expect(page.locator("#content")).to_have_text("another")
    page.get_by_role("button", name="Save").click()
    expect(page.locator("#conflict")).to_contain_text("deleted this znode and created it again")
    expect(page.locator("#difference")).to_have_text("- another\n+ mine\n")
    page.get_by_role("button", name="Replace version 0").dblclick()
    request = held()
    expect(page.get_by_label("New data")).not_to_be_editable()
    assert client.get("/again")[0] == b"another"
    release(page, request)
    expect(page.locator("#content")).to_have_text("mine")
    expect(page.locator("#editor")).to_be_hidden()


def test_change_before_the_stream_begins_is_shown(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/gap", b"one")
    held = hold(page, "changes")
    page.goto(address(site, "#/gap"))
    expect(page.locator("#content")).to_have_text("one")
    client.set("/gap", b"two")
    held().continue_()
    expect(page.locator("#content")).to_have_text("two")


def test_drafts_survive_a_restart_of_the_server(new_server: Callable[..., Server], page: Page) -> None:
    admin = {"admin.enableServer": "true", "admin.serverPort": str(free_port()), "grevy.pageEdits": "true"}
    server = new_server(config=admin)
    if server.kind != "grevy":
        pytest.skip("the Java server has no page")
    server.start()
    page.goto(address(server, "#/"))
    write(page, "draft")
    server.stop()
    expect(page.locator("#state")).to_contain_text("no answer")
    server.start()
    expect(page.locator("#live")).to_have_text("as they happen")
    # The message goes a second later and moves the button, which would lose a click.
    expect(page.locator("#trouble")).to_be_hidden()
    page.get_by_role("button", name="Save").click()
    expect(page.locator("#content")).to_have_text("draft")


def test_data_can_be_hidden(new_server: Callable[..., Server], page: Page) -> None:
    admin = {"admin.enableServer": "true", "admin.serverPort": str(free_port()), "grevy.pageData": "false"}
    server = new_server(config=admin)
    if server.kind != "grevy":
        pytest.skip("the Java server has no page")
    with kazoo(server.start()) as client:
        client.create("/hidden", b"treasure")
        page.goto(address(server, "#/hidden"))
        expect(page.locator("#note")).to_contain_text("grevy.pageData=false")
        expect(page.locator("#length")).to_have_text("8 B")
        expect(page.locator("#save")).to_be_hidden()
        assert "treasure" not in page.content()


def test_edits_show_what_somebody_else_has_changed(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/edit", b"first\nold\nlast")
    page.goto(address(site, "#/edit"))
    page.get_by_role("button", name="Edit").click()
    text = page.get_by_label("New data")
    text.fill("first\nmine\nlast")
    client.set("/edit", b"first\ntheirs\nlast")
    page.get_by_role("button", name="Save").click()
    expect(page.locator("#conflict")).to_contain_text("somebody else has changed this znode")
    expect(page.locator("#difference")).to_have_text("- theirs\n+ mine\n")
    picture(page, "conflict")
    assert client.get("/edit")[0] == b"first\ntheirs\nlast"
    page.get_by_role("button", name="Replace version 1").click()
    expect(page.locator("#content")).to_have_text("first\nmine\nlast")
    assert client.get("/edit")[0] == b"first\nmine\nlast"

    page.get_by_role("button", name="New child").click()
    page.get_by_label("Name", exact=True).fill("new")
    text.fill("born")
    page.get_by_role("button", name="Create").click()
    expect(page.locator("#content")).to_have_text("born")
    page.once("dialog", lambda dialog: dialog.accept())
    page.get_by_role("button", name="Delete").click()
    expect(page.locator("#content")).to_have_text("first\nmine\nlast")
    assert client.get_children("/edit") == []

    client.set_acls("/edit", [make_acl("world", "anyone", read=True)])
    page.reload()
    expect(page.locator("#content")).to_have_text("first\nmine\nlast")
    expect(page.get_by_role("button", name="Edit")).to_be_hidden()


def test_data_subtrees_and_snapshots_are_downloaded(site: Server, client: KazooClient, page: Page) -> None:
    client.create("/down", b"\x00\x01")
    client.create("/down/child", b"text")

    def download(name: str) -> tuple[str, bytes]:
        with page.expect_download() as downloading:
            # A click with the mouse is lost if the status fills in and moves the button.
            page.get_by_role("button", name=name, exact=True).press("Enter")
        return downloading.value.suggested_filename, downloading.value.path().read_bytes()

    page.goto(address(site, "#/down"))
    expect(page.locator("#content")).to_contain_text("00 01")
    assert download("Download") == ("down", b"\x00\x01")
    name, export = download("Download subtree")
    assert name == "down.jsonl"
    assert [json.loads(line)["path"] for line in export.splitlines()] == ["/down", "/down/child"]
    page.get_by_role("link", name="Status").click()
    name, snapshot = download("Download a snapshot")
    assert re.fullmatch(r"snapshot\.[0-9a-f]+", name)
    assert snapshot.startswith(b"ZKSN")


def test_other_web_sites_change_nothing(site: Server, client: KazooClient, context: BrowserContext) -> None:
    client.create("/safe", b"")

    class Stranger(http.server.BaseHTTPRequestHandler):
        """A web site whose page sends requests to the admin server."""

        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    stranger = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Stranger)
    threading.Thread(target=stranger.serve_forever, daemon=True).start()
    received = packets(site)
    page = context.new_page()
    edit = json.dumps({"operation": "delete", "path": "/safe", "version": 0})
    send = """async ([place, edit]) => {
        const tries = [["commands/srst", {}], ["commands/srst", {method: "POST"}], ["api/edit", {method: "POST", body: edit}]];
        for (const [name, options] of tries) await fetch(place + name, {mode: "no-cors", ...options}).catch(() => null);
        await new Promise(done => { const image = new Image(); image.onerror = done; image.src = place + "commands/srst"; });
    }"""
    for host in ("127.0.0.1", STRANGE):
        page.goto(f"http://{host}:{stranger.server_port}/")
        page.evaluate(send, [address(site), edit])
    # The site's own name now leads to the admin server, so that the browser sees only one site.
    page.goto(address(site, "#/safe", STRANGE))
    expect(page.get_by_role("alert")).to_contain_text("does not know the name")
    page.evaluate("fetch('commands/srst', {method: 'POST'})")
    page.evaluate("edit => fetch('api/edit', {method: 'POST', body: edit})", edit)
    stranger.shutdown()
    assert client.exists("/safe") is not None
    assert packets(site) >= received


def packets(server: Server) -> int:
    """Returns a counter that `srst` resets."""
    with urllib.request.urlopen(address(server, "commands/monitor"), timeout=30) as answer:
        received: int = json.load(answer)["packets_received"]
    return received


def test_status_shows_heavy_paths_slow_requests_and_near_limits(
    new_server: Callable[..., Server], page: Page
) -> None:
    admin = {"admin.enableServer": "true", "admin.serverPort": str(free_port()), "maxCnxns": "5"}
    server = new_server(config=admin | {"maxSessionTimeout": str(SESSION * 1000)})
    if server.kind != "grevy":
        pytest.skip("the Java server has no page")
    server.start()
    wires = [Wire(server.port) for _ in range(4)]
    for wire in wires:
        wire.connect(timeout=SESSION * 1000)
    wires[0].ok(Op.CREATE, records.create("/jobs"))
    wires[0].ok(Op.CREATE, records.create("/jobs/now"))
    page.goto(address(server))
    expect(page.locator("#near")).to_contain_text("A limit is near: connections, 80 % used")
    expect(page.locator("#connections tr")).to_have_count(4)
    with urllib.request.urlopen(address(server, "commands/slow_requests"), timeout=30) as answer:
        slow = json.load(answer)["slow_requests"]
    expect(page.locator("#slow tr")).to_have_count(max(1, min(10, len(slow))))
    picture(page, "status")
    expect(page.locator("#memory")).to_contain_text("znodes")
    jobs = page.locator("#heavy").get_by_role("link").filter(has_text="/jobs").first
    expect(jobs).to_be_visible()
    # A click with the mouse is lost if the page renews the table while the button is down.
    jobs.dispatch_event("click")
    expect(page.locator("#crumbs")).to_contain_text("jobs")
    for wire in wires:
        wire.close()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_page_fits_phones_in_light_and_dark(site: Server, client: KazooClient, browser: Browser, scheme: str) -> None:
    client.ensure_path("/phone/a-rather-long-name-of-a-znode-that-somebody-has-chosen-long-ago")
    client.set("/phone", b'{"timeout": 30, "hosts": ["10.0.0.7", "10.0.0.8"]}')
    context = browser.new_context(viewport={"width": 360, "height": 740}, color_scheme=scheme, has_touch=True)
    page = context.new_page()
    for place, ready in [("#/phone", "#content:has-text('timeout')"), ("#status", "#tiles div")]:
        page.goto(address(site, place))
        expect(page.locator(ready).first).to_be_visible()
        expect(page.locator("#state")).to_have_text("serving")
        picture(page, f"phone-{scheme}-{place.strip('#/')}")
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), place
    brightness = page.evaluate("getComputedStyle(document.body).backgroundColor.match(/[0-9]+/g).map(Number)[0]")
    assert (brightness > 128) == (scheme == "light")
    context.close()


def test_ensemble_tells_who_is_missing(new_ensemble: Callable[..., Ensemble], page: Page) -> None:
    ensemble = new_ensemble("own", "own", "own", config=CALM)
    if ensemble.kind(1) != "grevy":
        pytest.skip("the Java server has no page")
    for sid in ensemble.ids:
        ensemble[sid].config |= {"admin.enableServer": "true", "admin.serverPort": str(free_port())}
    ensemble.start()
    leader = ensemble.await_leader()
    page.goto(address(ensemble[leader]))
    members = page.locator("#members tr")
    expect(members).to_have_count(3)
    expect(members.filter(has_text="in sync")).to_have_count(2)
    expect(page.locator("#stop")).to_contain_text("may stop")
    victim = next(sid for sid in ensemble.ids if sid != leader)
    ensemble.kill(victim)
    expect(page.locator("#stop")).to_contain_text(f"server {victim} does not serve")
    expect(members.nth(victim - 1)).to_contain_text("missing")
    picture(page, "ensemble")


def test_load_of_all_servers_is_shown_together(new_ensemble: Callable[..., Ensemble], page: Page) -> None:
    ensemble = new_ensemble("own", "own", "own", config=CALM, hosts=True)
    if ensemble.kind(1) != "grevy":
        pytest.skip("the Java server has no page")
    port = str(free_port())
    for sid in ensemble.ids:
        admin = {"admin.enableServer": "true", "admin.serverAddress": f"127.0.0.{10 + sid}", "admin.serverPort": port}
        ensemble[sid].config |= admin
        for other in ensemble.ids:
            ensemble[sid].config[f"server.{other}"] += f";127.0.0.1:{ensemble[other].port}"
    # Server 2 answers the words at its client port. Server 3 does so only at its admin port.
    ensemble[3].config["4lw.commands.whitelist"] = "srvr"
    ensemble.start()
    ensemble.await_leader()
    for sid in ensemble.ids:
        with kazoo(ensemble[sid]) as client:
            client.create(f"/from-{sid}")
    page.goto(f"http://127.0.0.11:{port}/")
    expect(page.locator("#scope")).to_contain_text("all 3 servers")
    heavy = page.locator("#heavy")
    for sid in ensemble.ids:
        expect(heavy).to_contain_text(f"/from-{sid}")
    page.get_by_role("button", name="Addresses").click()
    expect(heavy.locator("tr")).to_have_count(1)
    expect(heavy).to_contain_text("127.0.0.1")
    page.get_by_role("button", name="Operations").click()
    expect(heavy).to_contain_text("create")
    page.get_by_role("button", name="requests/s").click()
    expect(page.locator("#orders [aria-sort]")).to_contain_text("requests/s")
    picture(page, "load")
