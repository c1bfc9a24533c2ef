/* The options and examples of each command, for its --help and the man page. The benchmarks
 * describe their options in their own tables. tests/commands.py checks that none is missing. */
#include <string.h>

#include "cli/cli.h"

#define RECURSIVE "-R\tInclude everything below the path.\n"
#define BANDWIDTH "--bandwidth\tThe limit per second for all workers together, such as 100MB.\n"

static const struct {
    const char *command, *text;
} details[] = {
    {"collectInfo", "--local\tCollect from this host only.\n"},
    {"format", "-s\tFormat only if the root UFS is a local directory that does not exist yet.\n"},
    {"getConf", "--all\tShow all properties (the default without a key).\n"
                "--master\tShow the leading master's values.\n"
                "--source\tShow where each value comes from.\n"
                "--unit\tConvert a size or duration to this unit.\n"
                "$\t--source alluxio.worker.ramdisk.size\n"},
    {"logLevel", "--logName\talluxio, or any logger below it.\n"
                 "--target\tThe servers to address (default: the master and all workers).\n"
                 "--level\tThe new level. Without it, the level is only shown.\n"
                 "$\t--logName=alluxio --target=workers --level=DEBUG\n"},
    {"readJournal", "-start, -end\tThe range of journal entries to dump.\n"
                    "-inputDir\tThe journal directory (default: alluxio.master.journal.folder).\n"
                    "-outputDir\tWrite to a file in this directory instead of standard output.\n"},
    {"runTest", "--directory\tWhere to write (default: /default_tests_files).\n"
                "--operation, --readType, --writeType\tTest only this one (default: all).\n"},
    {"runTests", "--directory\tWhere to write (default: /default_tests_files).\n"},
    {"version", "-r, --revision\tAdd the commit hash.\n"},
    {"fs checkConsistency", "-r\tRepair the differences.\n"
                            "-t\tThe number of threads that repair.\n"},
    {"fs chgrp", RECURSIVE},
    {"fs chmod", RECURSIVE "$\t-R u=rwx,go=rx /data\n"},
    {"fs chown", RECURSIVE},
    {"fs copyFromLocal",
     "--thread\tFiles copied in parallel (default: twice the number of cores).\n"
     "--buffersize\tIgnored.\n"
     "$\t./images /data/images\n"},
    {"fs copyToLocal", "--buffersize\tIgnored.\n"},
    {"fs count", "-h\tPrint the size with a unit.\n"},
    {"fs cp", "-R, -r, --recursive\tCopy directories.\n"
              "--thread\tFiles copied in parallel (default: twice the number of cores).\n"
              "--preserve\tKeep the owner, group and mode.\n"
              "--buffersize\tIgnored.\n"
              "$\t-R /data/images file:///tmp/images\n"},
    {"fs distributedCp",
     "--overwrite\tReplace existing files. Otherwise each counts as failed.\n" BANDWIDTH
     "--async, --wait false\tReturn once the job is submitted.\n"
     "--active-jobs, --batch-size\tIgnored.\n"},
    {"fs distributedLoad",
     "--replication\tCached replicas of each block (default: 1).\n" BANDWIDTH
     "--verify\tCheck again at the end, and load what is missing.\n"
     "--partial-listing\tStart at once, without counting the files first.\n"
     "--hosts, --host-file\tUse only these workers.\n"
     "--excluded-hosts, --excluded-host-file\tDo not use these workers.\n"
     "--locality, --locality-file\tUse only workers with these localities, such as rack=r1.\n"
     "--excluded-locality, --excluded-locality-file\tDo not use workers with these localities.\n"
     "--index\tThe argument is a local file that lists the paths.\n"
     "--async, --wait false\tReturn once the job is submitted.\n"
     "$\t--replication 2 --bandwidth 500MB /data/train\n"},
    {"fs distributedMv", BANDWIDTH},
    {"fs du", "-s\tPrint one total for the path.\n"
              "-h\tPrint sizes with units.\n"
              "-m, --memory\tAlso show how much is cached in memory.\n"
              "-g\tShow each worker's share.\n"
              "$\t-s -h /data/train\n"},
    {"fs free", "-f\tAlso evict pinned files.\n"},
    {"fs head", "-c\tThe number of bytes, such as 100 or 4KB.\n"},
    {"fs load",
     "--submit\tStart a job that loads the path on the workers.\n"
     "--progress\tShow the progress of that job.\n"
     "--stop\tStop that job.\n"
     "--bandwidth\tWith --submit: the limit per second, such as 100MB.\n"
     "--verify\tWith --submit: check again at the end, and load what is missing.\n"
     "--partial-listing\tWith --submit: start at once, without counting the files first.\n"
     "--format\tWith --progress: the output format.\n"
     "--verbose\tWith --progress: also list the failed files.\n"
     "--local\tIgnored: the local worker is always preferred.\n"
     "$\t--submit /data/train\n"
     "$\t--progress /data/train\n"},
    {"fs loadMetadata", RECURSIVE "-F\tAlso sync metadata that is already loaded.\n"},
    {"fs ls", "-d\tList a directory itself, not its entries.\n"
              "-f\tSync with the UFS first.\n"
              "-p\tList only pinned files.\n"
              "-R\tList subdirectories recursively.\n"
              "-h\tPrint sizes with units.\n"
              "-r\tReverse the order.\n"
              "--sort\tThe field to sort by (default: path).\n"
              "--timestamp\tThe time to show (default: lastModificationTime).\n"
              "-m\tIgnored.\n"
              "$\t-h --sort=size -r /data\n"
              "$\t'/data/*.tar'\n"},
    {"fs mount", "--readonly\tRefuse all changes below the mount point.\n"
                 "--shared\tOpen the mount point to all users.\n"
                 "--option\tSet a property of this UFS, such as its endpoint. May be repeated.\n"
                 "$\t--option alluxio.underfs.s3.region=us-east-1 /data s3://bucket/data\n"},
    {"fs persist", "-p, --parallelism\tFiles persisted in parallel (default: 4).\n"
                   "-t, --timeout\tThe timeout for each file (default: 20 min).\n"
                   "-w, --wait\tThe delay before persisting (default: 0).\n"},
    {"fs rm", "-R, -r, --recursive\tRemove directories and their contents.\n"
              "-U\tDo not check first that a directory matches the UFS.\n"
              "--alluxioOnly\tRemove only the metadata and cached data. The UFS keeps the files.\n"
              "-m, --deleteMountPoint\tAlso unmount the mount points below the path.\n"
              "-s, --syncParentNextTime\tSync the parent with the UFS on its next access.\n"
              "$\t-R --alluxioOnly /data/old\n"},
    {"fs setReplication", RECURSIVE "--min\tKeep at least this many replicas cached.\n"
                                    "--max\tKeep at most this many (-1: no limit).\n"},
    {"fs setTtl",
     "--action\tWhat happens on expiry: delete (the default, also in the UFS), or free the cache.\n"
     "<time>\tMilliseconds, or a number and ms, s, min, h or d.\n"
     "$\t--action free /data/tmp 3d\n"},
    {"fs setfacl", "--set\tReplace the entries.\n"
                   "-m\tAdd or change entries.\n"
                   "-x\tRemove entries.\n"
                   "-b\tRemove all entries except those of the mode.\n"
                   "-k\tRemove the default entries.\n"
                   "-d\tApply to the default entries, which new files inherit.\n" RECURSIVE
                   "$\t-R -m user:alice:r-x /data\n"},
    {"fs stat", "-f\tPrint only this format: %N name, %z size, %u owner, %g group, %i file ID, %b "
                "blocks, %y and %Y modification time as a date and in milliseconds.\n"
                "--file-id\tThe argument is a file ID.\n"},
    {"fs tail", "-c\tThe number of bytes, such as 100 or 4KB.\n"},
    {"fs test", "-d, -f\tThe path is a directory; the path is a file.\n"
                "-e\tThe path exists.\n"
                "-s\tThe path is a directory that is not empty.\n"
                "-z\tThe path has length zero.\n"},
    {"fs updateMount",
     "--readonly, --shared, --option\tAs for mount. Options that you omit are removed.\n"},
    {"fsadmin backup", "--local\tWrite to the master's local disk instead of the root UFS.\n"
                       "--allow-leader\tLet the leader take the backup if no standby can.\n"
                       "--bypass-delegation\tAlways take it on the leader.\n"},
    {"fsadmin decommissionWorker",
     "--addresses\tThe workers to drain.\n"
     "--wait\tHow long to wait until they can be stopped (default: 5m).\n"},
    {"fsadmin enableWorker", "--addresses\tThe workers to return to service.\n"},
    {"fsadmin journal quorum elect", "-address\tThe Raft address of the new leader.\n"},
    {"fsadmin journal quorum info", "-domain\tEither value shows the same quorum.\n"},
    {"fsadmin journal quorum remove", "-address\tThe Raft address of the master.\n"
                                      "-domain\tEither value means the same quorum.\n"},
    {"fsadmin metrics clear", "--master\tReset the leading master's metrics.\n"
                              "--workers\tReset the metrics of these workers.\n"
                              "--parallelism\tIgnored.\n"},
    {"fsadmin pathConf add", "--property\tThe property to set. May be repeated.\n"
                             "$\t--property alluxio.user.file.writetype.default=THROUGH /logs\n"},
    {"fsadmin pathConf remove", "--keys\tRemove only these properties.\n"
                                "-R\tInclude the paths below.\n"},
    {"fsadmin pathConf show", "--all\tInclude inherited properties.\n"},
    {"fsadmin report",
     "-live, -lost, -decommissioned\tWith capacity: show only the workers in that state.\n"
     "-workers\tWith capacity: show only the workers on these hosts.\n"},
    {"fsadmin ufs", "--mode\tnoAccess refuses all UFS operations, readOnly refuses changes, "
                    "readWrite allows all.\n"},
    {"fsadmin updateConf", "--unset\tRestore the values from the site files.\n"
                           "$\talluxio.worker.ramdisk.size=32GB\n"},
    {"job ls", "-l\tAdd a header and each job's paths, as on a terminal.\n"},
    {"job stat", "-v\tIgnored: jobs have no tasks.\n"},
    {"raft add", "--force\tAdd it even if it does not reply, or belongs to another cluster.\n"},
    {"raft pause",
     "--force\tPause it even if too few masters remain that can start an election.\n"},
    {"raft remove", "--force\tRemove it even if too few masters remain for a majority.\n"},
    {"raft rescue", "--force\tChange the journal instead of explaining what would happen.\n"},
};

bool cli_next_detail(const char *path, struct cli_detail *detail)
{
    const char *line = detail->text != NULL ? strchr(detail->text, '\n') + 1 : "";

    for (size_t i = 0; detail->text == NULL && i < sizeof(details) / sizeof(details[0]); i++) {
        line = strcmp(details[i].command, path + strlen("alluxio ")) == 0 ? details[i].text : line;
    }
    if (line[0] == '\0') {
        return false;
    }
    (void)snprintf(detail->options, sizeof(detail->options), "%.*s",
                   line[0] == '$' ? 0 : (int)strcspn(line, "\t"), line);
    detail->text = strchr(line, '\t') + 1;
    return true;
}
