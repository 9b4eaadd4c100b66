"""Reads and checks the certificates in Kubernetes secrets."""

from cryptography import x509

Secrets = dict[str, dict[str, bytes]]


def certificates(*states: Secrets) -> list[x509.Certificate]:
    pems = {pem for state in states for data in state.values() for key, pem in data.items() if key.endswith("cert.pem")}
    return [x509.load_pem_x509_certificate(pem) for pem in pems]


def issuers(state: Secrets) -> set[str]:
    return {certificate.issuer.rfc4514_string().partition(",")[0][-1] for certificate in certificates(state)}


def assert_all_trust_each_other(*states: Secrets) -> None:
    """Kubelets update pods at different times, so the files of consecutive states are in use together."""
    bundles = {
        pem for state in states for data in state.values() for key, pem in data.items() if key.endswith("ca.pem")
    }
    assert bundles
    for bundle in bundles:
        trusted = {authority.subject: authority for authority in x509.load_pem_x509_certificates(bundle)}
        for certificate in certificates(*states):
            certificate.verify_directly_issued_by(trusted[certificate.issuer])
