// The web UI of masters and workers. All data comes from /api/v1/ on the same port. Text is inserted
// only as text nodes, so that a file name is never parsed as markup.
"use strict";

const $ = (id) => document.getElementById(id);
let role = "master";
let settings = {};
let generation = 0; // counts refreshes, so that replies for an earlier page are dropped

// --- Elements ---

// h("td", {class: "name", onclick: f}, "text", element, [more], null)
function h(tag, props, ...children) {
    const node = tag === "svg" || tag in svgTags ? document.createElementNS("http://www.w3.org/2000/svg", tag)
        : document.createElement(tag);
    for (const [key, value] of Object.entries(props || {})) {
        if (key.startsWith("on")) node[key] = value;
        else if (key === "width%") node.style.width = value + "%";
        else if (value !== null && value !== undefined && value !== false) node.setAttribute(key, value === true ? "" : value);
    }
    for (const child of children.flat(3)) {
        if (child !== null && child !== undefined && child !== false) node.append(child);
    }
    return node;
}
const svgTags = {path: 1, line: 1};

// Patch @old to match @fresh, preserving focus, selection and scroll position.
function morph(old, fresh) {
    if (old.nodeType !== fresh.nodeType || old.nodeName !== fresh.nodeName) {
        old.replaceWith(fresh);
        return;
    }
    if (old.nodeType === Node.TEXT_NODE) {
        if (old.data !== fresh.data) old.data = fresh.data;
        return;
    }
    for (const {name} of [...old.attributes]) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
    for (const {name, value} of fresh.attributes) {
        if (name !== "style" && old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    if (old.style && old.style.width !== fresh.style.width) old.style.width = fresh.style.width;
    for (const event of ["onclick", "onsubmit", "oninput", "onchange", "onpointermove", "onpointerleave"]) {
        if (old[event] !== fresh[event]) old[event] = fresh[event];
    }
    const children = [...fresh.childNodes];
    while (old.childNodes.length > children.length) old.lastChild.remove();
    children.forEach((child, i) => {
        if (i < old.childNodes.length) morph(old.childNodes[i], child);
        else old.append(child);
    });
}

function draw(place, ...children) {
    const fresh = place.cloneNode(false);
    fresh.append(...children.flat(3).filter((child) => child));
    morph(place, fresh);
}

// --- Text ---

// Escape invisible characters, so that a name cannot break the line or change the text direction.
const shown = (text) => String(text ?? "")
    .replace(/\n/g, "\\n").replace(/\t/g, "\\t")
    .replace(/[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g,
        (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);

function bytes(count) {
    if (count < 0) return "unknown";
    const units = ["B", "KB", "MB", "GB", "TB", "PB"];
    let unit = 0;
    for (; count >= 1024 && unit < 5; unit++) count /= 1024;
    return `${unit && count < 100 ? count.toFixed(1) : Math.round(count)} ${units[unit]}`;
}
const number = (count) => Number(count).toLocaleString("en-US", {maximumFractionDigits: count < 10 ? 1 : 0});

const version = (data) => `Alluxd ${data.release}, compatible with Alluxio ${data.version}`;
const usedOf = ({used, total}) => `${bytes(used)} of ${bytes(total)}`;

// Format a time as ISO 8601 in the browser's zone: "2026-12-26T14:40:22+01:00".
function date(ms) {
    const east = -new Date(ms).getTimezoneOffset(); // minutes
    const local = new Date(ms + east * 60000);
    if (Number.isNaN(local.getTime())) return "unknown"; // a client may set any modification time
    const offset = new Date(Math.abs(east) * 60000).toISOString().slice(11, 16);
    const zone = east === 0 ? "Z" : (east > 0 ? "+" : "-") + offset;
    return local.toISOString().replace(/\.\d+Z$/, zone);
}
const timeOfDay = (ms) => date(ms).slice(11, 19);

function ago(seconds) {
    if (seconds < 2) return "now";
    if (seconds < 120) return `${Math.round(seconds)} s ago`;
    return seconds < 7200 ? `${Math.round(seconds / 60)} min ago` : `${Math.round(seconds / 3600)} h ago`;
}
function lasting(ms) {
    const minutes = Math.floor(ms / 60000);
    if (minutes < 2) return `${Math.max(0, Math.round(ms / 1000))} s`;
    if (minutes < 60) return `${minutes} min`;
    return minutes < 2880 ? `${Math.floor(minutes / 60)} h ${minutes % 60} min` : `${Math.floor(minutes / 1440)} days`;
}

// --- Components ---

const meter = (percent, label) => h("div", {
    class: percent >= 95 ? "meter full" : "meter", role: "meter", "aria-valuenow": percent, "aria-valuemin": 0,
    "aria-valuemax": 100, "aria-label": label,
}, h("span", {"width%": percent}));

const card = (title, ...children) => h("section", {class: "card"}, h("h2", null, title), children);
const wide = (...children) => h("section", {class: "card wide"}, children);
const facts = (pairs) => h("dl", null, pairs.filter((pair) => pair).map(
    ([name, value]) => [h("dt", null, name), h("dd", null, value)]));

function table(heads, rows, empty) {
    if (rows.length === 0) return h("p", {class: "faint"}, empty);
    const head = (text) => {
        const name = text.replace(/^[>?]+/, "");
        return h("th", {scope: "col", class: classes(text)}, name);
    };
    return h("div", {class: "scroll"}, h("table", null, h("thead", null, h("tr", null, heads.map(head))),
        h("tbody", null, rows)));
}
// ">Size": a right-aligned number; "?Owner": hidden on narrow screens
const classes = (text) => [text.includes(">") && "number", text.startsWith("?") && "optional"]
    .filter(Boolean).join(" ") || null;

const tier = (one) => h("div", {class: "tier"},
    h("div", {class: "split"}, h("strong", null, one.storageTierAlias),
        h("span", {class: "faint small"}, `${bytes(one.usedBytes)} of ${bytes(one.capacityBytes)}`)),
    meter(one.usedSpacePercent, `Tier ${one.storageTierAlias} used`));

function chart(line) {
    const points = line.data;
    const text = (value) => line.unit === "bytes" ? `${bytes(value)}/s`
        : line.unit === "percent" ? `${Math.round(value)} %` : `${number(value)}/s`;
    if (points.length === 0) return card(line.id, h("p", {class: "faint"}, "No data yet."));
    const highest = Math.max(...points.map((point) => point.y));
    const top = line.unit === "percent" ? 100 : Math.max(highest, 1); // keep values near 0 low
    const first = points[0].x, span = Math.max(points[points.length - 1].x - first, 1);
    const place = ({x, y}) => `${((x - first) / span * 600).toFixed(1)} ${(118 - y / top * 112).toFixed(1)}`;
    const way = points.length > 1 ? "M" + points.map(place).join("L") : `M0 ${place(points[0]).split(" ")[1]}H600`;
    const last = points[points.length - 1];
    const value = h("span", {class: "figure"}, text(last.y));
    const peak = `peak ${text(highest)}`;
    const when = h("span", {class: "faint small"}, peak);
    const ticks = points.length > 1 ? [first, first + span / 2, last.x] : [first];
    return h("section", {class: "card chart"}, h("h2", null, line.id), h("div", {class: "split"}, value, when),
        h("svg", {
            viewBox: "0 0 600 120", preserveAspectRatio: "none", role: "img",
            "aria-label": `${line.id}: ${text(last.y)} now, peak ${text(highest)}`,
            onpointermove: (event) => {
                const box = event.currentTarget.getBoundingClientRect();
                const near = points[Math.round((event.clientX - box.left) / box.width * (points.length - 1))] || last;
                const split = event.currentTarget.previousSibling;
                split.firstChild.textContent = text(near.y);
                split.lastChild.textContent = timeOfDay(near.x);
            },
            onpointerleave: (event) => {
                const split = event.currentTarget.previousSibling;
                split.firstChild.textContent = text(last.y);
                split.lastChild.textContent = peak;
            },
        }, h("line", {class: "grid", x1: 0, x2: 600, y1: 118, y2: 118}), h("line", {class: "grid", x1: 0, x2: 600, y1: 6, y2: 6}),
        h("path", {class: "area", d: `${way}V118H0Z`}), h("path", {class: "curve", d: way})),
        h("div", {class: "split faint small"},
            ticks.map((ms) => h("span", {title: date(ms)}, timeOfDay(ms)))));
}

// --- API requests ---

// Skip the configuration check: with a thousand workers it is too slow to run every second.
const overview = "webui_overview?configCheck=0";

async function fetchApi(name, query) {
    const answer = await fetch(`api/v1/${role}/${name}${query ? "?" + query : ""}`, {cache: "no-store"});
    const text = await answer.text();
    let data;
    try {
        data = JSON.parse(text);
    } catch {
        throw new Error(text.trim() || `HTTP ${answer.status}`);
    }
    if (!answer.ok) throw Object.assign(new Error(data.message || `HTTP ${answer.status}`), {status: answer.status});
    return data;
}

// Parse the current route, such as "#/browse?path=%2Fa&offset=20". Paths keep the server's encoding,
// since names need not be UTF-8.
function currentRoute() {
    const [page, query = ""] = location.hash.replace(/^#\/?/, "").split("?");
    const raw = Object.fromEntries(query.split("&").filter(Boolean).map((pair) => {
        const at = pair.indexOf("=");
        return at < 0 ? [pair, ""] : [pair.slice(0, at), pair.slice(at + 1)];
    }));
    return {page: page || "overview", raw};
}
const browseError = (data) => data.accessControlException || data.fileDoesNotExistException
    || data.invalidPathException || data.fatalError;
const browseTo = (urlPath, more) => `#/browse?path=${urlPath}${more || ""}`;

// --- Pages ---

const masterTable = (masters) => table(["RPC address", "?Raft address", "Role", "State", ">Lag"], masters.map((one) => h("tr", null,
    h("td", {class: "name"}, shown(one.clientAddress) || "unknown", one.self && h("span", {class: "faint"}, " (this master)")),
    h("td", {class: "optional"}, shown(one.address)),
    h("td", null, one.leader ? h("strong", null, "leader") : one.voter ? "standby" : "joining"),
    h("td", null, !one.known ? h("span", {class: "faint"}, "Unknown (see the leader)")
        : one.reachable ? h("span", {class: "good"}, "Up") : h("span", {class: "bad"}, "Unreachable")),
    h("td", {class: "number"}, !one.known || !one.reachable ? "" : h("span", {class: one.lag > 1000 ? "soon" : null},
        one.lag === 0 ? "0" : `${number(one.lag)} entries`)))), "No masters known yet.");

const hitRateCard = (hits, reads) => card("Cache hit rate",
    h("div", {class: "figure"}, reads > 0 ? `${(100 * hits / reads).toFixed(1)} %` : "-"),
    h("div", {class: "faint small"},
        reads > 0 ? `${number(hits)} of ${number(reads)} reads` : "no reads counted by this master"));

const isRunning = (job) => job.state === "RUNNING" || job.state === "VERIFYING";

function jobTable(jobs, empty) {
    const outOf = (done, total, text) => text(done) + (total > 0 ? ` of ${text(total)}` : "");
    // Use the larger ratio: cached files add no bytes, and a large file counts only when done.
    const share = (one) => Math.min(1, Math.max(one.files / one.filesTotal, one.bytes / one.bytesTotal || 0));
    const percent = (one) => Math.round(100 * share(one));
    const left = (one) => isRunning(one) && one.filesTotal > 0 && share(one) > 0 && share(one) < 1
        && h("div", {class: "faint small"}, `about ${lasting(one.runTimeMs * (1 / share(one) - 1))} left`);
    const row = (one) => h("tr", null,
        h("td", {class: "name"}, `${one.kind} `, one.path.startsWith("/") ? h("a", {href: browseTo(one.urlPath)}, shown(one.path)) : one.path,
            one.target && ` to ${shown(one.target)}`, h("div", {class: "faint small"}, `job ${one.id}`)),
        h("td", {class: "name"}, h("span", {class: one.state === "FAILED" ? "bad" : one.state === "STOPPED" ? "faint" : "good"},
            one.state.toLowerCase()), h("div", {class: "faint small"}, shown(one.reason))),
        h("td", null, isRunning(one) && one.filesTotal > 0 && meter(percent(one), `Job ${one.id} progress`),
            h("span", {class: "small faint"}, `${outOf(one.files, one.filesTotal, number)} files, ${outOf(one.bytes, one.bytesTotal, bytes)}`),
            one.filesFailed > 0 && h("div", {class: "small bad"}, `${number(one.filesFailed)} failed`)),
        h("td", {class: "number"}, one.runTimeMs > 0 && `${bytes(one.bytes * 1000 / one.runTimeMs)}/s`),
        h("td", {class: "plain"}, lasting(one.runTimeMs), left(one)),
        h("td", {class: "optional"}, shown(one.user)),
        h("td", {class: "optional plain"}, date(one.startTimeMs)));
    return table(["Job", "State", "Progress", ">Average rate", "Duration", "?User", "?Started"], jobs.map(row), empty);
}

// The last reply of webui_jobs. The Overview does not wait for it: without a leader it takes
// seconds, and that is when the Overview is needed most.
let jobsReply = null, jobsPending = false;

function pollJobs() {
    if (jobsPending) return;
    jobsPending = true;
    fetchApi("webui_jobs").catch((error) => ({jobs: [], fatalError: error.message}))
        .then((data) => { jobsReply = data; jobsPending = false; });
}

function runningJobs() {
    const limit = 5;
    const running = jobsReply ? jobsReply.jobs.filter(isRunning) : [];
    const empty = jobsReply ? shown(jobsReply.fatalError) || "No jobs are running." : "Loading...";
    return wide(h("h2", null, "Running jobs"), jobTable(running.slice(0, limit), empty),
        running.length > limit
        && h("a", {href: "#/jobs"}, `and ${number(running.length - limit)} more`));
}

const masterPages = {
    async overview() {
        pollJobs();
        const [data, figures] = await Promise.all([fetchApi(overview), fetchApi("webui_metrics")]);
        const used = data.capacityBytes > 0 ? Math.round(100 * data.usedBytes / data.capacityBytes) : 0;
        const byName = Object.fromEntries(figures.timeSeriesMetrics.map((line) => [line.id, line]));
        return {
            problems: data.problems,
            view: [
                h("h1", null, "Overview"),
                h("div", {class: "cards"},
                    card("Cache", h("div", {class: "figure"}, bytes(data.usedBytes)),
                        meter(used, "Cache used"), h("span", {class: "faint small"}, `${used} % of ${bytes(data.capacityBytes)} used`)),
                    hitRateCard(figures.cacheHits, figures.cacheHits + figures.cacheMisses),
                    card("Workers", h("a", {class: "figure", href: "#/workers"}, number(Number(data.liveWorkerNodes) - data.silentWorkerNodes), h("small", null, " up")),
                        h("div", {class: data.lostWorkerNodes + data.silentWorkerNodes > 0 ? "bad" : "faint small"},
                            [data.lostWorkerNodes > 0 && `${data.lostWorkerNodes} lost`,
                                data.silentWorkerNodes > 0 && `${data.silentWorkerNodes} unresponsive`].filter(Boolean).join(", ") || "none lost")),
                    card("Files and directories", h("div", {class: "figure"}, number(data.totalPath)),
                        h("div", {class: "faint small"}, `${number(data.uniqueBlockCount)} blocks cached`)),
                    card("This master", h("div", {class: data.phase === "failed" ? "figure bad" : "figure"}, data.phase),
                        data.phase === "standby" && data.leaderId && h("div", null, "The leader is ", leaderLink(data.leaderId)),
                        h("div", {class: "faint small"}, `uptime ${lasting(data.uptimeMs)}`))),
                h("div", {class: "cards charts"}, ["Read from the cache", "Read from the UFS", "File operations"]
                    .map((name) => byName[name] && chart(byName[name]))),
                runningJobs(),
                data.storageTierInfos.length > 0 && wide(h("h2", null, "Tiers"), data.storageTierInfos.map(tier)),
                wide(h("h2", null, "Masters"), masterTable(data.masters)),
                wide(facts([["RPC address", shown(data.masterNodeAddress)], ["Version", version(data)], ["Started", date(data.startTimeMs)],
                    ["Cluster", data.clusterId], data.diskBytes.total >= 0
                    && ["Root UFS", `${usedOf(data.diskBytes)} used`]])),
            ],
        };
    },

    async browse(at) {
        const sums = usages; // replaced if the route changes during the request
        const limit = 50, offset = Number(at.raw.offset || 0);
        const query = [`path=${at.raw.path || "%2F"}`, `offset=${offset}`, `limit=${limit}`,
            "after" in at.raw && `after=${at.raw.after}`];
        const data = await fetchApi("webui_browse", query.filter(Boolean).join("&"));
        const found = data.currentDirectory;
        const error = browseError(data);
        const above = data.pathInfos;
        if (sums === usages) countFirst(data.fileInfos);
        return {
            slow: true,
            view: [
                h("form", {
                    role: "search", onsubmit: (event) => {
                        event.preventDefault();
                        location.hash = browseTo(encodeURIComponent(event.target.elements.path.value || "/"));
                    },
                }, h("input", {type: "text", name: "path", "aria-label": "Path", placeholder: "Go to a path, such as /data/train", autocomplete: "off"}),
                h("button", null, "Go")),
                h("div", {class: "path"}, h("a", {href: browseTo("%2F")}, "root"),
                    above.slice(1).map((one) => h("a", {href: browseTo(one.urlPath)}, shown(one.name))),
                    data.currentPath !== "/" && h("span", null, shown(data.currentPath.split("/").pop()))),
                error && h("div", {class: "problem error"}, shown(error)),
                found && (found.isDirectory ? listing(data, offset, limit) : file(data, found)),
            ],
        };
    },

    async workers(at) {
        const limit = 50;
        const data = await fetchApi("webui_workers");
        const isSilent = (one) => one.silent;
        const row = (one, lost) => h("tr", {class: lost ? "lost" : null},
            h("td", {class: "name"}, h("a", {href: `http://${hostForUrl(one.host)}:${one.webPort}/`}, shown(one.host)),
                h("div", {class: "faint small"}, `RPC port ${one.address.rpcPort}`)),
            h("td", null, lost ? h("span", {class: "bad"}, "Lost") : isSilent(one)
                ? h("span", {class: "bad"}, "Unresponsive") : h("span", {class: "good"}, "Up")),
            h("td", {class: "optional plain"}, ago(one.lastContactSec)),
            h("td", null, meter(one.usedSpacePercent, `${one.host} used`),
                h("span", {class: "small faint"}, `${bytes(one.usedBytes)} of ${bytes(one.capacityBytes)}`)),
            h("td", {class: "optional small"}, Object.entries(one.capacityBytesOnTiers).map(([name, capacity]) =>
                h("div", null, `${name} ${bytes(one.usedBytesOnTiers[name] || 0)} of ${bytes(capacity)}`))),
            h("td", {class: "optional plain"}, lost ? "" : lasting(Date.now() - one.startTimeMs)),
            h("td", {class: "optional"}, one.version || ""));
        const match = (one) => one.host.includes(filter.workers || "");
        const silent = data.normalNodeInfos.filter(isSilent), running = data.normalNodeInfos.filter((one) => !isSilent(one));
        const lost = data.failedNodeInfos.filter(match), found = [...lost, ...[...silent, ...running].filter(match)];
        const offset = Number(at.raw.offset || 0) < found.length ? Number(at.raw.offset || 0) : 0; // the list may have shrunk
        const rows = found.slice(offset, offset + limit).map((one, i) => row(one, offset + i < lost.length));
        return {
            view: [
                h("h1", null, "Workers"),
                tools("workers", "Filter by host",
                    `${number(running.length)} up, ${number(silent.length)} unresponsive, ${number(data.failedNodeInfos.length)} lost`),
                wide(table(["Host", "State", "?Last heartbeat", "Cache", "?Tiers", "?Uptime", "?Alluxio version"], rows, "No workers found."),
                    pager("workers", "", offset, limit, found.length)),
            ],
        };
    },

    async clients(at) {
        const limit = 50, rates = ["requestsPerSec", "bytesReadPerSec", "bytesWrittenPerSec"];
        const data = await fetchApi("webui_clients");
        const running = data.clients.filter((one) => !one.exited);
        // The busiest first: by the largest share of any of the cluster's rates.
        const sums = rates.map((rate) => running.reduce((sum, one) => sum + one[rate], 0));
        const share = (one) => one.exited ? -1 : Math.max(...rates.map((rate, i) => one[rate] / sums[i] || 0));
        const label = (one) => [one.host, one.user, one.mountPoint, one.program, one.pid, one.appId].join(" ");
        const found = data.clients.filter((one) => label(one).includes(filter.clients || ""))
            .sort((a, b) => share(b) - share(a) || a.startTimeMs - b.startTimeMs);
        const offset = Number(at.raw.offset || 0) < found.length ? Number(at.raw.offset || 0) : 0;
        const note = (text) => h("div", {class: "faint small"}, text);
        const load = (one, name, text) => h("td", {class: "number"},
            one.exited ? "-" : `${text(one[name + "PerSec"])}/s`, note(`${text(one[name])} in total`));
        const row = (one) => h("tr", null,
            h("td", {class: "name"}, shown(one.host), note(one.exited ? "exited" : `heartbeat ${ago(one.lastContactSec)}`)),
            h("td", {class: "name"}, one.mountPoint ? `FUSE mount ${shown(one.mountPoint)}` : shown(one.program || one.appId),
                one.pid && note(`pid ${shown(one.pid)}`)),
            h("td", null, shown(one.user)),
            load(one, "requests", number), load(one, "bytesRead", bytes), load(one, "bytesWritten", bytes),
            h("td", {class: "optional"}, shown(one.version)), h("td", {class: "optional plain"}, date(one.startTimeMs)));
        return {
            view: [
                h("h1", null, "Clients"),
                tools("clients", "Filter by host, user, mount point or program",
                    `${number(running.length)} connected, of which FUSE mounts: ${number(running.filter((one) => one.mountPoint).length)}`),
                wide(table(["Host", "Client", "User", ">Master requests", ">Read", ">Written", "?Version", "?Started"],
                    found.slice(offset, offset + limit).map(row),
                    data.masterRole === "PRIMARY" ? "No clients found." : "Clients report to the leader. See its page."),
                pager("clients", "", offset, limit, found.length)),
            ],
            slow: data.clients.length > 500,
        };
    },

    async mounts() {
        const data = await fetchApi("webui_mounttable");
        return {
            slow: true,
            stores: data.mountPointInfos,
            view: [
                h("h1", null, "UFS mounts"),
                wide(table(["Mount point", "UFS", "State", "Space", "?Options"], data.mountPointInfos.map((one) => h("tr", {class: one.error ? "lost" : null},
                    h("td", {class: "name"}, h("a", {href: browseTo(one.urlPath)}, shown(one.mountPoint))),
                    h("td", {class: "name"}, shown(one.ufsUri), h("div", {class: "faint small"}, one.ufsType,
                        one.readOnly && ", read-only", one.shared && ", shared")),
                    h("td", {class: "name"}, one.error ? h("span", {class: "bad"}, shown(one.error)) : h("span", {class: "good"}, "Reachable")),
                    h("td", null, one.spaceKnown ? [meter(one.usedSpacePercent, `${one.ufsUri} used`),
                        h("span", {class: "small faint"}, usedOf(one.spaceBytes))]
                        : h("span", {class: "faint"}, "Not reported")),
                    h("td", {class: "optional small"}, Object.entries(one.properties).map(([key, value]) =>
                        h("div", null, `${shown(key)}=${shown(value)}`))))), "No UFS is mounted.")),
            ],
        };
    },

    async masters() {
        const data = await fetchApi("webui_masters");
        return {view: [h("h1", null, "Masters"), wide(masterTable(data.masters))]};
    },

    async jobs(at) {
        const limit = 50, offset = Number(at.raw.offset || 0);
        const data = await fetchApi("webui_jobs");
        const all = [...data.jobs.filter(isRunning), ...data.jobs.filter((one) => !isRunning(one))];
        return {
            view: [
                h("h1", null, "Jobs"),
                data.fatalError ? h("div", {class: "problem error"}, shown(data.fatalError))
                    : wide(jobTable(all.slice(offset, offset + limit),
                        "No recent load, copy or move jobs."), pager("jobs", "", offset, limit, all.length)),
            ],
        };
    },

    async data(at) {
        const limit = 50, offset = Number(at.raw.offset || 0);
        const data = await fetchApi("webui_data", `offset=${offset}&limit=${limit}`);
        return {
            slow: true,
            view: [
                h("h1", null, "Cached files"),
                h("p", {class: "faint"}, "A partial list of the fully cached files."),
                wide(files(data.fileInfos, "No fully cached files."), pager("data", "", offset, limit, data.inAlluxioFileNum)),
            ],
        };
    },
};

const workerPages = {
    async overview() {
        const [data, figures] = await Promise.all([fetchApi(overview), fetchApi("webui_metrics")]);
        const used = data.capacity > 0 ? Math.round(100 * data.used / data.capacity) : 0;
        return {
            problems: data.storageDirs.filter((dir) => dir.lost).map((dir) =>
                ({level: "error", page: "overview", text: `The storage directory ${dir.dirPath} is lost.`})),
            view: [
                h("h1", null, "Overview"),
                h("div", {class: "cards"},
                    card("Cache", h("div", {class: "figure"}, bytes(data.used), h("small", null, ` of ${bytes(data.capacity)}`)),
                        meter(used, "Cache used"), h("span", {class: "faint small"}, `${used} % used`)),
                    card("Cached files", h("a", {class: "figure", href: "#/files"}, number(data.cachedFiles))),
                    card("This worker", facts([["RPC address", shown(data.workerInfo.workerAddress)],
                        ["Started", date(data.workerInfo.startTimeMs)], ["Version", version(data)]]))),
                h("div", {class: "cards charts"}, figures.timeSeriesMetrics.slice(0, 3).map(chart)),
                h("p", {class: "faint small"}, "Clients on this host read the cache files directly. The master's Clients page shows their throughput."),
                wide(h("h2", null, "Tiers"), data.usageOnTiers.map(tier)),
                wide(h("h2", null, "Storage directories"), table(["Directory", "Tier", ">Size", "State"],
                    data.storageDirs.map((dir) => h("tr", {class: dir.lost ? "lost" : null}, h("td", {class: "name"}, shown(dir.dirPath)),
                        h("td", null, dir.tierAlias), h("td", {class: "number"}, bytes(dir.capacityBytes)),
                        h("td", null, dir.lost ? h("span", {class: "bad"}, "Lost") : h("span", {class: "good"}, "Healthy")))), "None.")),
            ],
        };
    },

    async files(at) {
        const limit = 20, offset = Number(at.raw.offset || 0);
        const data = await fetchApi("webui_blockinfo", `offset=${offset}&limit=${limit}`);
        const tiers = (one) => Object.entries(one.blocksOnTier).map(([name, blocks]) => `${name}: ${blocks.length}`).join(", ");
        return {
            slow: true,
            view: [
                h("h1", null, "Files cached on this worker"),
                wide(table(["File", ">Size", "Cached blocks"], data.fileInfos.map((one) => h("tr", null,
                    h("td", {class: "name"}, one.absolutePath ? shown(one.absolutePath)
                        : h("span", {class: "faint"}, `path restricted (id ${one.id})`)),
                    h("td", {class: "number"}, bytes(one.sizeBytes)), h("td", null, tiers(one)))), "No cached files."),
                pager("files", "", offset, limit, data.ntotalFile),
                data.cachedFiles > data.ntotalFile && h("p", {class: "faint"}, `${number(data.cachedFiles)} files are fully or partly cached.`)),
            ],
        };
    },
};

const commonPages = {
    async metrics() {
        const data = await fetchApi("webui_metrics");
        const counters = Object.entries({...data.operationMetrics, ...data.rpcInvocationMetrics})
            .filter(([name, value]) => value.count > 0 && name.toLowerCase().includes((filter.metrics || "").toLowerCase())).sort();
        return {
            view: [
                h("h1", null, "Metrics"),
                h("div", {class: "cards charts"}, data.timeSeriesMetrics.map(chart)),
                tools("metrics", "Filter counters", h("span", null, "All metrics: ", h("a", {href: "metrics/json/"}, "JSON"), ", ",
                    h("a", {href: "metrics/prometheus/"}, "Prometheus"))),
                wide(table(["Counter", ">Total since start"], counters.map(([name, value]) =>
                    h("tr", null, h("td", {class: "name"}, name), h("td", {class: "number"}, number(value.count)))), "No counters to show.")),
            ],
        };
    },

    async configuration() {
        const data = await fetchApi("webui_config");
        const wanted = (filter.configuration || "").toLowerCase();
        const rows = data.configuration.filter((one) => wanted ? (one.left + one.middle).toLowerCase().includes(wanted)
            : filter.all || one.right !== "DEFAULT");
        return {
            slow: true,
            view: [
                h("h1", null, "Configuration"),
                tools("configuration", "Filter by property or value", h("label", null, h("input", {
                    type: "checkbox", checked: filter.all, onchange: (event) => { filter.all = event.target.checked; refresh(); },
                }), " Show defaults")),
                wide(table(["Property", "Value", "?Source"], rows.map((one) => h("tr", null, h("td", {class: "name"}, shown(one.left)),
                    h("td", {class: "name"}, shown(one.middle)), h("td", {class: "optional small faint name"}, shown(one.right)))), "No matching properties.")),
            ],
        };
    },

    async logs() {
        const data = await fetchApi("webui_logs", `path=${role}.log&offset=65536&end=1`);
        const wanted = (filter.logs || "").toLowerCase();
        const lines = data.fileData.split("\n").slice(data.viewingOffset > 0 ? 1 : 0)
            .filter((line) => line && line.toLowerCase().includes(wanted)).reverse();
        return {
            view: [
                h("h1", null, "Log"),
                tools("logs", "Filter recent lines", "Newest first"),
                wide(h("pre", {tabindex: 0, "aria-label": "Log"}, lines.map((line) =>
                    h("div", {class: (/^\S+ (ERROR|WARN|DEBUG) /.exec(line) || [])[1] || null}, shown(line))))),
            ],
        };
    },
};

const titles = {
    overview: "Overview", browse: "Browse", data: "Cached files", files: "Files", workers: "Workers", clients: "Clients", mounts: "UFS mounts",
    jobs: "Jobs", masters: "Masters", metrics: "Metrics", configuration: "Configuration", logs: "Log",
};
const pages = () => role === "master" ? {...masterPages, ...commonPages} : {...workerPages, ...commonPages};

// --- Page components ---

const filter = {}; // the filter text of each page
// All masters share the site file, so they use the same web port.
const leaderLink = (address) => {
    const host = address.replace(/:\d+$/, "");
    return h("a", {href: `http://${host}:${location.port || 80}/`}, shown(host));
};
const hostForUrl = (host) => host.includes(":") ? `[${host}]` : encodeURIComponent(host);

const tools = (name, hint, ...more) => h("div", {class: "tools"}, h("input", {
    type: "search", placeholder: hint, "aria-label": hint, autocomplete: "off",
    oninput: (event) => { filter[name] = event.target.value; refresh(); },
}), h("span", {class: "faint"}, more));

// @last: the encoded name of the last entry shown; the next page starts directly after it.
function pager(page, query, offset, limit, total, last) {
    const go = (to, text, possible, after) => h("button", {
        disabled: !possible, onclick: () => { location.hash = `#/${page}?${query}offset=${Math.max(0, to)}${after || ""}`; },
    }, text);
    if (total <= limit && offset === 0) return null;
    return h("div", {class: "tools"}, go(0, "First", offset > 0), go(offset - limit, "Previous", offset > 0),
        go(offset + limit, "Next", offset + limit < total, last && `&after=${last}`), go(Math.floor((total - 1) / limit) * limit, "Last", offset + limit < total),
        h("span", {class: "faint"}, `${number(offset + 1)} to ${number(Math.min(offset + limit, total))} of ${number(total)}`));
}

const cached = (one) => one.sizeBytes === 0 ? "" : h("span", {
    class: one.inAlluxioPercentage === 100 ? "chip good" : "chip",
}, one.inAlluxioPercentage === 100 ? "cached" : one.inAlluxioPercentage === 0 ? "not cached" : `${one.inAlluxioPercentage} % cached`);

// --- Directory sizes ---

// Sums by urlPath, kept until the route changes. One request covers 1,000 entries.
let usages = new Map();

async function countMore(urlPath, sum) {
    try {
        const after = sum.next ? `&after=${sum.next}` : "";
        const data = await fetchApi("webui_browse", `path=${urlPath}&usage=1&limit=1000${after}`);
        if (!data.usage) throw new Error(browseError(data) || "It is no longer a directory.");
        sum.sizeBytes += data.usage.sizeBytes;
        sum.cachedBytes += data.usage.cachedBytes;
        sum.unlisted ||= data.usage.unlisted;
        sum.next = data.usage.next;
    } catch (error) {
        sum.error = error.message;
    }
}

// Start a sum for each directory that has none, one request at a time.
async function countFirst(entries) {
    const mine = usages;
    const fresh = entries.filter((one) => one.isDirectory && !mine.has(one.urlPath));
    for (const one of fresh) mine.set(one.urlPath, {sizeBytes: 0, cachedBytes: 0, waiting: true});
    for (const one of fresh) {
        const sum = mine.get(one.urlPath);
        await countMore(one.urlPath, sum);
        sum.waiting = false;
        if (mine !== usages) return;
    }
    if (fresh.length > 0) refresh();
}

async function countAll(urlPath, sum) {
    const mine = usages;
    if (sum.counting) return;
    sum.counting = true;
    refresh();
    while (sum.next && !sum.error && mine === usages) await countMore(urlPath, sum);
    sum.counting = false;
    if (mine === usages) refresh();
}

// Return the contents of the Size and Cache cells of a directory.
function usageCells(one) {
    const sum = usages.get(one.urlPath);
    const note = (text, title) => h("span", {class: "faint small", title}, " ", text, " ");
    if (!sum || sum.waiting) return ["", ""];
    if (sum.error) return ["", note("unknown", shown(sum.error))];
    const partial = sum.next || sum.unlisted;
    // Only 0 and 100 mean "none" and "all".
    const percent = sum.cachedBytes
        && Math.max(1, Math.floor(100 * sum.cachedBytes / sum.sizeBytes));
    const all = percent === 100 && !partial;
    return [
        (partial ? "\u2265 " : "") + bytes(sum.sizeBytes),
        [
            sum.sizeBytes > 0 && h("span", {class: all ? "chip good" : "chip"},
                all ? "cached" : `${percent} % cached`),
            partial && note("partly counted", sum.next ? "Only the first entries were counted."
                : "Some directories are unreadable, or were never listed from the UFS."),
            sum.next && h("button", {
                class: "chip", disabled: sum.counting, onclick: () => countAll(one.urlPath, sum),
            }, sum.counting ? "Counting..." : "Count all"),
        ],
    ];
}

const sizeCells = ([size, cache]) => [h("td", {class: "number"}, size), h("td", null, cache)];

const files = (all, empty) => table(["Name", ">Size", "Cache", "?Mode", "?Owner", "?Modified"], all.map((one) => h("tr", null,
    h("td", {class: "name"}, h("a", {href: browseTo(one.urlPath)}, shown(one.name), one.isDirectory && "/"),
        one.mountPoint && h("span", {class: "faint small"}, " mount point")),
    sizeCells(one.isDirectory ? usageCells(one) : [bytes(one.sizeBytes), cached(one)]),
    h("td", {class: "optional plain"}, one.mode), h("td", {class: "optional"}, `${shown(one.owner)}:${shown(one.group)}`),
    h("td", {class: "optional plain"}, date(one.modificationTimeMs)))), empty);

const listing = (data, offset, limit) => wide(files(data.fileInfos, "This directory is empty."),
    pager("browse", `path=${data.currentDirectory.urlPath}&`, offset, limit, data.ntotalFile,
        data.fileInfos.length > 0 && data.fileInfos[data.fileInfos.length - 1].urlPath.split("/").pop()));

function file(data, found) {
    const at = data.viewingOffset, size = found.sizeBytes, piece = 5120;
    const part = (to, text, possible) => h("button", {
        disabled: !possible, onclick: () => { location.hash = browseTo(found.urlPath, `&offset=${Math.max(0, to)}`); },
    }, text);
    const blocks = data.fileBlocks.map((one, i) => h("tr", null, h("td", {class: "number"}, i), h("td", {class: "number"}, bytes(one.blockLength)),
        h("td", {class: "name"}, one.replicas.length === 0 ? h("span", {class: "faint"}, "not cached")
            : one.replicas.map((copy) => `${shown(copy.host)} (${copy.tier})`).join(", "))));
    return [
        wide(facts([["Size", `${bytes(size)} (${number(size)} bytes)`], ["Cache", cached(found) || "empty"],
            ["Persisted", found.persistenceState === "PERSISTED" ? "Yes" : h("span", {class: "soon"}, "No (only in the cache)")],
            ["Owner", `${shown(found.owner)}:${shown(found.group)}, ${found.mode}`], ["Modified", date(found.modificationTimeMs)],
            found.pinned && ["Pinned", "Yes (never evicted)"]])),
        data.fileData !== null && wide(h("h2", null, "Content"), h("pre", {tabindex: 0, "aria-label": "Content"}, data.fileData
            ? data.fileData.replace(/[\u0000-\u0008\u000b-\u001f]/g, "\ufffd") : h("span", {class: "faint"}, "No data")),
        size > piece && h("div", {class: "tools"}, part(0, "Start", at > 0), part(at - piece, "Previous", at > 0),
            part(at + piece, "Next", at + piece < size), part(size - piece, "End", at + piece < size),
            h("span", {class: "faint"}, `from byte ${number(at)}`))),
        h("section", {class: "card wide blocks"}, h("h2", null, "Blocks"), table([">Block", ">Size", "Cached on"], blocks, "The file is empty."),
            data.blockCount > blocks.length && h("p", {class: "faint"}, `and ${number(data.blockCount - blocks.length)} more`)),
    ];
}

// --- Layout and refresh ---

let problems = [], stores = [], timer = 0, failures = 0;

function drawProblems(page) {
    const failing = stores.filter((one) => one.error).map((one) => ({
        level: "error", page: "mounts", text: `The UFS mounted at ${one.mountPoint} (${one.ufsUri}) is failing: ${one.error}`,
    }));
    draw($("problems"), [...failing, ...problems].map((one) => h("div", {class: `problem ${one.level}`}, h("span", null, shown(one.text)),
        one.page !== page && titles[one.page] && h("a", {href: `#/${one.page}`}, titles[one.page]))));
    const errors = failing.length + problems.filter((one) => one.level === "error").length;
    document.title = `${errors ? `(${errors}) ` : ""}${titles[page]} · Alluxd ${role}`;
}

function drawNav(page) {
    draw($("nav"), Object.keys(titles).filter((name) => name in pages()).map((name) =>
        h("a", {href: `#/${name}`, "aria-current": name === page ? "page" : null}, titles[name])));
}

async function refresh(fresh) {
    const mine = ++generation, at = currentRoute();
    const page = at.page in pages() ? at.page : "overview";
    clearTimeout(timer);
    if (fresh) usages = new Map();
    drawNav(page);
    let again = settings.refreshInterval || 2000;
    try {
        const made = await pages()[page](at);
        if (mine !== generation) return;
        if (made.problems) problems = made.problems;
        if (made.stores) stores = made.stores;
        if (made.slow) again *= 5; // pages that query a UFS or rarely change
        if (fresh) $("main").replaceChildren();
        draw($("main"), made.view);
        failures = 0;
        draw($("pulse"), "");
        $("pulse").className = "";
    } catch (error) {
        if (mine !== generation) return;
        failures++;
        $("pulse").className = "lost";
        draw($("pulse"), error instanceof TypeError ? `This ${role} is unreachable` : "");
        if (error.status === 401) { // each retry would prompt for the password again
            again = 0;
            draw($("main"), h("h1", null, titles[page]), wide(h("p", null, "This page requires the web password. Any user name is accepted."),
                h("button", {onclick: () => refresh(true)}, "Sign in")));
        } else if (!(error instanceof TypeError)) draw($("main"), h("h1", null, titles[page]), h("div", {class: "problem error"}, shown(error.message)));
    }
    drawProblems(page);
    if (fresh) scrollTo(0, 0);
    if (!document.hidden && again > 0) timer = setTimeout(refresh, again);
}

// Poll for problems, whichever page is open.
async function watch(name, take, pauseMs) {
    if (!document.hidden) {
        await fetchApi(name).then(take, () => {});
        drawProblems(currentRoute().page in pages() ? currentRoute().page : "overview");
    }
    setTimeout(watch, pauseMs, name, take, pauseMs);
}

// Map Alluxio's URLs to ours: "/browse?path=/a" becomes "/#/browse?path=/a".
function redirectAlluxioUrl() {
    const name = location.pathname.split("/").pop();
    const page = {config: "configuration", mounttable: "mounts", blockInfo: "files"}[name] || name;
    if (page in titles) history.replaceState(null, "", `./#/${page}${location.search}`);
}

async function start() {
    redirectAlluxioUrl();
    try {
        settings = await (await fetch("api/v1/webui_init", {cache: "no-store"})).json();
        role = settings.role;
    } catch (error) {
        draw($("main"), h("div", {class: "problem error"}, `Cannot reach the server: ${error.message}`));
        setTimeout(start, 2000);
        return;
    }
    draw($("where"), `${role} ${shown(settings.address).replace(/:(\d+)$/, ", RPC port $1")}`);
    addEventListener("hashchange", () => refresh(true));
    document.addEventListener("visibilitychange", () => document.hidden || refresh());
    refresh(true);
    if (role === "master") { // poll UFS mounts separately, since one may hang
        const pauseMs = settings.refreshInterval || 2000;
        watch("webui_mounttable", (data) => { stores = data.mountPointInfos; }, pauseMs);
        watch(overview, (data) => { problems = data.problems; }, pauseMs / 2);
    }
}

start();
