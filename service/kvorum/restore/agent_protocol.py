"""What a restore :mod:`~kvorum.restore.agent` shares with its callers: credentials and headers.

Every node imports this module, so it must not import an HTTP client.
"""

import hashlib
import hmac

from kvorum.mvcc.auth import ROOT
from kvorum.restore.request import RestoreRequest
from kvorum.settings import Settings
from kvorum.settings.credentials import read_users
from kvorum.transport.hello import PeerAuthenticator

WARNINGS_HEADER = "kvorum-warnings"
"""What is wrong with the data in the response to ``GET /backup``, as a JSON list."""


def authenticator_for(
    request: RestoreRequest, peers: PeerAuthenticator, settings: Settings
) -> PeerAuthenticator:
    """Return how the calls for a request are authenticated. Raises StartError.

    Any caller can bring a command. So if the peer port is open but clients must log in, the caller
    proves that it can read the root password, as the pods of the release can.
    """
    if not (peers.is_open and settings.auth_setup_dir):
        return peers
    root = next(user for user in read_users(settings.auth_setup_dir) if user.name == ROOT)
    proof = hmac.new(root.password.encode(), request.text.encode(), hashlib.sha256)
    return PeerAuthenticator((proof.hexdigest(),))
