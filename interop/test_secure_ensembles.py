"""Ensembles of Grevy and Java servers that use TLS or SASL with each other."""

import shutil
from pathlib import Path

import pytest

from harness.certificates import Certificates
from harness.ensemble import Ensemble
from histories.load import Load

TLS = {"sslQuorum": "true"}
UNIFIED = {"portUnification": "true"}

JAAS = """
QuorumServer { org.apache.zookeeper.server.auth.DigestLoginModule required user_zk="%s"; };
QuorumLearner { org.apache.zookeeper.server.auth.DigestLoginModule required username="zk" password="%s"; };
"""
SASL = {f"quorum.auth.{name}": "true" for name in ("enableSasl", "learnerRequireSasl", "serverRequireSasl")}


def lose_leaders(ensemble: Ensemble, old: bool = False) -> None:
    """Kills one leader after the other while clients use the ensemble. One is a Java server, one is not.

    `old`: a server is older than 3.7.
    """
    with Load(ensemble, old=old) as load:
        for _ in range(2):
            load.progress()
            leader = ensemble.await_leader()
            ensemble.kill(leader)
            ensemble.await_leader()
            load.progress()
            ensemble.start(leader)
        load.progress()
    # When an old Java server follows a new leader, it may write transactions to its log a second time.
    load.judge(java_may={"P22"} if old else set())


@pytest.mark.parametrize("java", ["java", "java 3.8.8", "java 3.7.2", "java 3.6.4", "java 3.5.10"])
def test_tls_between_servers(new_ensemble, tmp_path: Path, java: str) -> None:
    config = TLS | Certificates(tmp_path).ensemble_config()
    lose_leaders(new_ensemble("own", "own", java, config=config).start_led_by(3), "3.5" in java or "3.6" in java)


@pytest.mark.lengthy
@pytest.mark.timeout(600)
def test_servers_change_over_to_tls_and_back_while_clients_write(new_ensemble, tmp_path: Path) -> None:
    stores = Certificates(tmp_path).ensemble_config()
    ensemble = new_ensemble("own", "java", "own").start_led_by(3)
    with Load(ensemble) as load:
        rounds = [{}, stores | UNIFIED, stores | UNIFIED | TLS, stores | TLS]
        for settings in [*rounds[1:], *reversed(rounds[:-1])]:
            for sid in ensemble.ids:
                load.progress(50)
                # A Java server that is stopped while it takes over a new leader's data may never start again.
                ensemble.await_serving()
                ensemble.stop(sid)
                config = ensemble[sid].config
                for name in stores | UNIFIED | TLS:
                    config.pop(name, None)
                config.update(settings)
                ensemble.start(sid)
                ensemble.await_leader()
        load.progress()
    load.judge()


def test_sasl_between_servers(new_ensemble, tmp_path: Path) -> None:
    good, bad = tmp_path / "good", tmp_path / "bad"
    good.write_text(JAAS % ("secret", "secret"))
    bad.write_text(JAAS % ("secret", "wrong"))
    # Java servers of 3.9 do not use DIGEST-MD5 in FIPS mode.
    properties = {"java.security.auth.login.config": str(good), "zookeeper.fips-mode": "false"}
    ensemble = new_ensemble("java", "own", "own", config=SASL, properties=properties).start_led_by(3)
    lose_leaders(ensemble)
    outsider = ensemble.ids[1]
    ensemble.stop(outsider)
    ensemble[outsider].properties["java.security.auth.login.config"] = str(bad)
    ensemble.spawn(outsider)
    ensemble.await_log(outsider, "refuses user")
    ensemble.await_log(3, "wrong password for user")
    assert ensemble.mode(outsider) is None


def test_a_server_that_distrusts_renewed_certificates_does_not_win_every_election(new_ensemble, tmp_path: Path) -> None:
    old, new = Certificates(tmp_path / "old"), Certificates(tmp_path / "new")
    both, renewed = tmp_path / "both.pem", tmp_path / "renewed.p12"
    both.write_text("".join(Path(it.path("ca.pem")).read_text() for it in (old, new)))
    shutil.copy(old.path("server.p12"), renewed)
    ensemble = new_ensemble(*["grevy"] * 5, config=TLS | old.ensemble_config())
    stores = {"ssl.quorum.keyStore.location": str(renewed), "ssl.quorum.trustStore.location": str(both)}
    for sid in (1, 2, 3):
        ensemble[sid].config |= stores
    ensemble.start_led_by(5).await_same()
    Path(new.path("server.p12")).replace(renewed)
    for sid in (1, 2, 3):
        ensemble.await_log(sid, "use the renewed certificates")
    ensemble.kill(5)
    ensemble.await_serving(1, 2, 3)
