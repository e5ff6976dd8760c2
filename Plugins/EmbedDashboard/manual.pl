#!/usr/bin/perl
# Turns Markdown pages into the manual that the dashboard's server serves. It needs only Debian's essential perl-base.
#   manual.pl OUTPUT_FOLDER PAGE...        (in the repository's root)
# cmark-gfm parses the Markdown and drops raw HTML. This adds the frame and the anchors, and redirects the links.
# The files keep their places relative to each other, and pages.js lists them for the dashboard.
use strict;
use warnings;
use utf8;
use feature 'unicode_strings';

my ($output, @pages) = @ARGV;
my %is_page = map { $_ => 1 } @pages;
my %WORDS = (
    'en' => {back => 'Dashboard', manual => 'Manual', headings => 'On this page', other => '中文',
        source => ' (in the source code: %s)', file => ' (in the source code)'},
    'zh-CN' => {back => 'Dashboard', manual => '手册', headings => '本页内容', other => 'English',
        source => '（见源代码中的 %s）', file => '（见源代码）'},
);

sub served_as { return $_[0] =~ s/^README\b/index/r =~ s/\.md$/.html/r }

sub without_tags { return $_[0] =~ s/<[^>]*>//gr }

sub converted {
    my ($page) = @_;
    open(my $cmark, '-|:utf8', qw(cmark-gfm --validate-utf8 -e table -e strikethrough), $page)
        or die "error: cannot run cmark-gfm: $!. Install it with `make setup`.\n";
    my $html = do { local $/; <$cmark> };
    close($cmark) or die "error: cmark-gfm cannot convert $page\n";
    return $html;
}

# As on GitHub: lower case, no punctuation, a hyphen for each space, and a number if it repeats.
sub anchor {
    my ($heading, $seen) = @_;
    my $name = lc(without_tags($heading)) =~ s/&\w+;|[^\w -]//gr =~ tr/ /-/r;
    my $repeats = $seen->{$name}++;
    return $repeats ? "$name-$repeats" : $name;
}

# The path from the repository's root of a link's target.
sub resolved {
    my ($page, $target) = @_;
    my @parts = split m{/}, $page;
    pop @parts;
    for my $part (split m{/}, $target) {
        if ($part eq '..') { pop @parts } elsif ($part ne '.') { push @parts, $part }
    }
    return join '/', @parts;
}

# A file that is not in the manual is named instead of linked.
sub link_from {
    my ($page, $up, $words, $url, $text) = @_;
    return qq{<a href="$url">$text</a>} if $url =~ /^(?:#|\w+:)/;
    my ($target, $fragment) = $url =~ /^([^#]*)(.*)$/;
    my $path = resolved($page, $target);
    return qq{<a href="$up@{[served_as($path)]}$fragment">$text</a>} if $is_page{$path};
    my $place = without_tags($text) eq $path ? $words->{file} : sprintf($words->{source}, $path);
    return qq{$text<small class="muted">$place</small>};
}

sub page_html {
    my ($page) = @_;
    my $language = $page =~ /\.zh-CN\.md$/ ? 'zh-CN' : 'en';
    my $words = $WORDS{$language};
    my $up = '../' x ($page =~ tr{/}{});
    my (%seen, @sections);
    local $_ = converted($page);
    s/<!-- raw HTML omitted -->/ /g;
    s{<img src="([^"]*)" alt="([^"]*)"[^>]*>}{<a href="$1">$2</a>}g;
    s{<a href="([^"]*)"[^>]*>(.*?)</a>}{link_from($page, $up, $words, "$1", "$2")}gse;
    s{<h([1-6])>(.*?)</h\1>}{
        my ($level, $heading) = ($1, $2);
        my $id = anchor($heading, \%seen);
        push @sections, qq{<a href="#$id">@{[without_tags($heading)]}</a>} if $level == 2;
        qq{<h$level id="$id">$heading</h$level>}
    }gse;
    # What scrolls must be reachable by keyboard.
    s/<(pre|table)>/<$1 tabindex="0">/g;

    my $title = without_tags(m{<h1[^>]*>(.*?)</h1>}s ? "$1" : $page);
    my $home = served_as($language eq 'en' ? 'README.md' : 'README.zh-CN.md');
    my $twin = $language eq 'en' ? $page =~ s/\.md$/.zh-CN.md/r : $page =~ s/\.zh-CN\.md$/.md/r;
    my $switch = $is_page{$twin} ? qq{<a href="$up@{[served_as($twin)]}">$words->{other}</a>} : '';
    my $contents = @sections > 1 ? qq{<nav aria-label="$words->{headings}">@sections</nav>} : '';
    return <<"HTML";
<!doctype html>
<html lang="$language">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>$title · $words->{manual}</title>
<link rel="icon" href="$up../icon.svg">
<link rel="stylesheet" href="$up../styles/base.css">
<link rel="stylesheet" href="$up../styles/manual.css">
<script src="$up../manual-theme.js"></script>
</head>
<body>
<header>
<a class="home" href="$up$home"><img src="$up../icon.svg" alt="">Sluice $words->{manual}</a>
$switch<a class="back" href="$up../">$words->{back}</a>
</header>
<main>
$_</main>
$contents
</body>
</html>
HTML
}

sub save {
    my ($path, $text) = @_;
    my $folder = $output;
    mkdir($folder .= "/$_") for $path =~ m{([^/]+)/}g;
    open(my $file, '>:utf8', "$output/$path") or die "error: cannot write $output/$path: $!\n";
    print $file $text;
    close($file) or die "error: cannot write $output/$path: $!\n";
}

save(served_as($_), page_html($_)) for @pages;
save('pages.js', 'export default [' . join(', ', map { '"' . served_as($_) . '"' } @pages) . "];\n");
