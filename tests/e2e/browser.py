"""A headless browser."""

import json
import os
import subprocess


class Browser:
    """Chromium, driven through its DevTools protocol over a pair of pipes."""

    def __init__(self, folder):
        to_read, self.write = os.pipe()
        self.read, to_write = os.pipe()
        self.answers = open(self.read, "rb", buffering=0)
        self.rest, self.count = b"", 0

        def use_pipes():
            os.dup2(to_read, 63)  # move them away first: either may be descriptor 3 or 4
            os.dup2(to_write, 62)
            os.dup2(63, 3)
            os.dup2(62, 4)

        self.process = subprocess.Popen(
            ["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--remote-debugging-pipe",
             f"--user-data-dir={folder}", "about:blank"],
            preexec_fn=use_pipes, close_fds=False, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        os.close(to_read)
        os.close(to_write)
        self.session = None

    def ask(self, method, **parameters):
        self.count += 1
        message = {"id": self.count, "method": method, "params": parameters}
        if self.session:
            message["sessionId"] = self.session
        os.write(self.write, json.dumps(message).encode() + b"\0")
        while True:
            while b"\0" not in self.rest:
                piece = self.answers.read(1 << 16)
                if not piece:
                    raise RuntimeError("chromium has ended")
                self.rest += piece
            answer, self.rest = self.rest.split(b"\0", 1)
            answer = json.loads(answer)
            if answer.get("id") == self.count:
                if "error" in answer:
                    raise RuntimeError(f"{method}: {answer['error']['message']}")
                return answer["result"]

    def evaluate(self, text):
        return self.ask("Runtime.evaluate", expression=text)["result"].get("value")

    def close(self):
        self.session = None
        self.ask("Browser.close")
        self.process.wait()

    def open(self, url, script):
        """Open `url` in a new tab, running `script` first. Return the tab's browser context."""
        self.session = None
        context = self.ask("Target.createBrowserContext")["browserContextId"]
        target = self.ask("Target.createTarget", url="about:blank", browserContextId=context)["targetId"]
        self.session = self.ask("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        self.ask("Page.enable")
        self.ask("Page.addScriptToEvaluateOnNewDocument", source=script)
        self.ask("Page.navigate", url=url)
        return context
