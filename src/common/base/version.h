/* The output of --version, which is the same for all programs. */
#ifndef ALX_BASE_VERSION_H
#define ALX_BASE_VERSION_H

/* Print Alluxd's version, the commit @revision unless it is "", and the Alluxio version whose
 * protocol is spoken, as one line on standard output. */
void version_print(const char *program, const char *revision);

#endif
