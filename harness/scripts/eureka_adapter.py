"""Registers as instances in Eureka, through the package py-eureka-client. See docs/clients.md."""
import asyncio, json, re, sys, time
from urllib.error import HTTPError
from xml.etree.ElementTree import ParseError

from py_eureka_client import eureka_basic as eureka

def decode(text):
    """No client writes anything but a number. Other data goes into the history as text."""
    return int(text) if re.fullmatch(r"0|[1-9][0-9]{0,17}", str(text)) else ascii(text)

async def call(server, f, key, value):
    if f == "write":
        await eureka.register(server, eureka.Instance(
            instanceId=key, app="GRUDGE", hostName="localhost", ipAddr="127.0.0.1", status="UP",
            leaseInfo=eureka.LeaseInfo(durationInSecs=1_000_000), lastDirtyTimestamp=time.time_ns() // 1_000_000,
            metadata={"value": json.dumps(value)}))
        return {"type": "ok"}
    if f != "read":
        return {"type": "fail", "error": "unsupported"}
    try:
        await eureka.send_heartbeat(server, "GRUDGE", key, 0)  # Renewals are how peers repair each other.
        instance = await eureka.get_app_instance(server, "GRUDGE", key)
        return {"type": "ok", "value": decode(instance.metadata.get("value"))}
    except ParseError as error:
        return {"type": "ok", "value": f"no XML: {error}"}
    except HTTPError as error:
        if error.code != 404:
            raise
        return {"type": "ok", "value": None}

for line in sys.stdin:
    request, answer = json.loads(line), {"type": "ok"}
    if request["type"] == "start":
        answer["honours"] = []
        server, seconds = f"http://{request['address']}/eureka", request["timeout-ms"] / 1000
    elif request["type"] == "invoke":
        try:
            answer = asyncio.run(asyncio.wait_for(call(server, request["f"], request["key"], request["value"]), seconds))
        except (OSError, asyncio.TimeoutError) as error:
            answer = {"type": "info" if request["f"] == "write" else "fail", "error": type(error).__name__}
    print(json.dumps(answer), flush=True)
