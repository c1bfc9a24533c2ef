#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/ufs/ufs_web_page.h"

static const char *const titles[] = {"Index of", "Directory listing for"};
static const char *const parents[] = {"Parent Directory", "..", "../"};
static const struct web_page_marks marks = {titles, 2, parents, 3};

struct names {
    char text[512]; /* "a | b/ | c" */
    unsigned count, count_max;
};

static bool add_name(void *context, const char *name, bool is_directory)
{
    struct names *names = context;
    size_t used = strlen(names->text);

    (void)snprintf(names->text + used, sizeof(names->text) - used, "%s%s%s", used > 0 ? " | " : "",
                   name, is_directory ? "/" : "");
    return ++names->count != names->count_max;
}

static void expect_names(const char *page, const char *path, const char *expected)
{
    struct names names = {0};
    char html[4096];

    (void)snprintf(html, sizeof(html), "%s", page);
    assert_true(web_page_read(html, path, &marks, add_name, &names));
    assert_string_equal(names.text, expected);
}

static void parses_nginx_apache_and_python_indexes(void **state)
{
    (void)state;
    expect_names(/* nginx */
                 "<html>\r\n<head><title>Index of /pub/</title></head>\r\n<body>\r\n"
                 "<h1>Index of /pub/</h1><hr><pre><a href=\"../\">../</a>\r\n"
                 "<a href=\"d%20%26%20e/\">d &amp; e/</a>      22-Dec-2026 04:23        -\r\n"
                 "<a href=\"a%26b%27c%22d%3Ce%3E%20f.txt\">a&amp;b'c&quot;d&lt;e&gt; f.txt</a>  "
                 "2\r\n"
                 "</pre><hr></body>\r\n</html>\r\n",
                 "/pub/", "d & e/ | a&b'c\"d<e> f.txt");
    expect_names(/* Apache */
                 "<!DOCTYPE HTML PUBLIC \"-//W3C//DTD HTML 4.01//EN\" "
                 "\"http://www.w3.org/TR/html4/strict.dtd\">"
                 "\n<html>\n <head>\n  <title>Index of /pub</title>\n </head>\n <body>\n<table>"
                 "<tr><th valign=\"top\">&nbsp;</th><th><a href=\"?C=N;O=D\">Name</a></th></tr>\n"
                 "<tr><td valign=\"top\"><img src=\"/icons/back.gif\" alt=\"[DIR]\"></td>"
                 "<td><a href=\"/\">Parent Directory</a> </td></tr>\n"
                 "<tr><td>&nbsp;</td><td><a "
                 "href=\"a&amp;b'c%22d%3ce%3e%20f.txt\">a&amp;b'c&quot;..&gt;</a>"
                 "</td></tr>\n<tr><td><a href=\"d%20&amp;%20e/\">d &amp; "
                 "e/</a></td></tr></table></body>",
                 "/pub/", "a&b'c\"d<e> f.txt | d & e/");
    expect_names(/* Python */
                 "<!DOCTYPE HTML>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n"
                 "<title>Directory listing for /</title>\n</head>\n<body>\n<ul>\n"
                 "<li><a href=\"link\">link@</a></li>\n<li><a href=\"a%3Fb/\">a?b/</a></li>\n</ul>",
                 "/", "link | a?b/");
}

#define PAGE(links) "<TITLE >\n Index of x</TITLE>" links

static void only_links_to_direct_children_are_listed(void **state)
{
    (void)state;
    expect_names(PAGE("<a href='/pub/x'>x</a><a href=/pub/y/ >y</a><A HREF=z>z</A>"), "/pub/",
                 "x | y/ | z");
    expect_names(PAGE("<a class='>' href='http://h:1/pub/x'>x</a><a href='//h/pub/./y'>y</a>"),
                 "/pub/", "x");
    expect_names(PAGE("<a href='/pub/'>x</a><a href='/other/y'>y</a><a href='a/b'>b</a>"), "/pub/",
                 "");
    expect_names(PAGE("<a href='..'>x</a><a href='.'>y</a><a href=''>z</a><a href='#t'>t</a>"),
                 "/pub/", "");
    expect_names(PAGE("<a href='./x#top'>x</a><a href='a%00b'>y</a><a name='z'>z</a><abbr>"),
                 "/pub/", "x");
    expect_names(PAGE("<a href='up'>Parent Directory</a><a href='&#x65E5;&#233;'>x</a>"), "/pub/",
                 "\xe6\x97\xa5\xc3\xa9");
}

static void other_pages_are_not_listings(void **state)
{
    char welcome[] = "<html><title>Welcome</title><a href='a'>a</a>", none[] = "<a href='a'>a</a>";
    struct names names = {0};

    (void)state;
    assert_false(web_page_read(welcome, "/", &marks, add_name, &names));
    assert_false(web_page_read(none, "/", &marks, add_name, &names));
    assert_int_equal(names.count, 0);
}

static void visitor_can_stop_the_listing(void **state)
{
    char page[] = PAGE("<a href=a>a</a><a href=b>b</a><a href=c>c</a>");
    struct names names = {.count_max = 2};

    (void)state;
    assert_true(web_page_read(page, "/", &marks, add_name, &names));
    assert_string_equal(names.text, "a | b");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(parses_nginx_apache_and_python_indexes),
        cmocka_unit_test(only_links_to_direct_children_are_listed),
        cmocka_unit_test(other_pages_are_not_listings),
        cmocka_unit_test(visitor_can_stop_the_listing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
