// `sluice start` reads its files again at SIGHUP, once it runs. Before that the signal would end it, and a supervisor that sees it end so takes it
// for a wish: so it is ignored before Swift's runtime begins. Other commands end with their terminal, as ever.
#include <signal.h>
#include <string.h>

__attribute__((constructor)) static void ignore_hang_up(int count, char **words) {
    if (count > 1 && strcmp(words[1], "start") == 0) signal(SIGHUP, SIG_IGN);
}
