"""The OFREP provider of OpenFeature for Python, as it comes from its makers: prints whether a device may have a release."""

import sys

from openfeature import api
from openfeature.contrib.provider.ofrep import OFREPProvider
from openfeature.evaluation_context import EvaluationContext

address, release, device = sys.argv[1:4]
api.set_provider(OFREPProvider(address))
details = api.get_client().get_boolean_details(release, False, EvaluationContext(device, {"region": "eu"}))
print(details.value, details.reason, details.error_code or "")
