// SPDX-License-Identifier: MIT
#include "lease/name.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

TEST(LockNames, AcceptsWhatPeopleUse) {
  for (const char* name :
       {"demo", "a/b.c:d-e_f@g+h=i", "nächtlich", "зад", "job:{db1}", "-", "..", "100%", "名"})
    EXPECT_TRUE(make_lock_name("klock:", name, {})) << name;
  EXPECT_TRUE(check_lock_name(std::string(200, 'x')));
}

TEST(LockNames, RefusesTheRestWithAReason) {
  for (const std::string& name :
       {std::string(), std::string(201, 'x'), std::string("a b"), std::string("a\tb"), std::string("a\nb"),
        std::string("a\x7f"), std::string("a\0b", 3), std::string("\xff"), std::string("\xc3"),
        std::string("\xc0\xaf"), std::string("\xed\xa0\x80"),
        std::string("a\xc2\xa0"
                    "b"),
        std::string("a\xc2\x85"), std::string("\xe2\x80\xa8"), std::string("\u200b"),
        std::string("a\u00ad b")}) {
    const auto checked = check_lock_name(name);
    ASSERT_FALSE(checked) << name;
    EXPECT_EQ(checked.error().kind, ErrorKind::usage);
    EXPECT_FALSE(checked.error().what.empty());
  }
}

TEST(LockNames, BracesMustFormAHashTag) {
  for (const char* name : {"a{b", "a}b", "{}", "a{}b", "}a{"})
    EXPECT_FALSE(make_lock_name("klock:", name, {})) << name;
}

TEST(LockNames, NoLockHasTheKeyOfAnothersRecords) {
  for (const char* name : {"{x}:klock:fence", "a{x}b:klock:queue", "{x}:klock:requests", "{x}:klock:once:k"})
    EXPECT_FALSE(make_lock_name("klock:", name, {})) << name;
  EXPECT_FALSE(make_lock_name("", "{klock:demo}:fence", {}));
  for (const char* name : {"{x}:queue", "{x}:klock:fences", "x:klock:fence", "{x}:a"})
    EXPECT_TRUE(make_lock_name("klock:", name, {})) << name;
}

TEST(LockNames, KeyReplacesPrefixAndName) {
  EXPECT_EQ(make_lock_name("klock:", "demo", {})->key, "klock:demo");
  EXPECT_EQ(make_lock_name("klock:", "demo", "app lock")->key, "app lock");
  EXPECT_FALSE(make_lock_name("klock:", "demo", ""));
}

TEST(LockNames, HashTagIsWhatTheClusterHashes) {
  EXPECT_EQ(hash_tag("a{b}c{d}"), "b");
  EXPECT_EQ(hash_tag("a{}c{d}"), "");
  EXPECT_EQ(hash_tag("abc"), "");
  EXPECT_EQ(hash_tag("{{x}}"), "{x");
}

TEST(LockNames, APatternMatchesWholeCharacters) {
  for (const char* pattern : {"m?ller", "m[u\u00fc]ller", "m[\u00e4-\u00ff]ller", "m[!\u00e4]ller", "m?l*"})
    EXPECT_TRUE(matches("m\u00fcller", pattern)) << pattern;
  for (const char* pattern : {"m??ller", "m[\u00e4\u00f6]ller", "m[!\u00fc]ller", "m[\u00e4-\u00f6]*"})
    EXPECT_FALSE(matches("m\u00fcller", pattern)) << pattern;
  EXPECT_TRUE(matches("\u65e5\xff", "??"));
}

TEST(LockNames, ThoseThatLookTheSameHaveOneKey) {
  for (const char* name :
       {"caf\u00e9", "cafe\u0301", "ca\u00adf\u00e9", "\ufeffcafe\u200d\u0301", "c\u202eaf\u202c\u00e9"}) {
    const LockName lock = make_lock_name("klock:", name, {}).value();
    EXPECT_EQ(lock.key, "klock:caf\u00e9");
    EXPECT_EQ(lock.name, "caf\u00e9");
    EXPECT_EQ(lock.as_typed(), name);
    EXPECT_TRUE(matches(name, "*fe\u0301"));
    EXPECT_FALSE(matches(name, "\u00ad"));
  }
}

TEST(LockNames, PrefixAndKeyAreExact) {
  EXPECT_EQ(make_lock_name("\u00ade", "\u0301", {})->key, "\u00ade\u0301");
  EXPECT_EQ(make_lock_name("klock:", "n", "e\u0301")->key, "e\u0301");
}

TEST(LockNames, AnOldKeyOnlyWhereSomethingMayBeStored) {
  EXPECT_EQ(make_lock_name("klock:", "e\u0301", {})->typed_key, "klock:e\u0301");
  EXPECT_EQ(make_lock_name("klock:", "e\u0301", "k")->typed_key, "");
  for (const char* name : {"a", "\u00e9", "a\u200b"})
    EXPECT_EQ(make_lock_name("klock:", name, {})->typed_key, "");
}

TEST(LockNames, WhatWouldBeNoNameStaysAsTyped) {
  for (const std::string name : {"\u00ad", "a{\u00ad}", "{x}:klock:que\u00adue"})
    EXPECT_EQ(make_lock_name("klock:", name, {}).value().key, "klock:" + name);
  EXPECT_FALSE(make_lock_name("klock:", "a{\u200b}", {}));
}

TEST(LockNames, OneSpellingHasToFit) {
  EXPECT_EQ(make_lock_name("", std::string(197, 'x') + "\u0958", {}).value().key.size(), 203U);
  EXPECT_EQ(make_lock_name("", std::string(200, 'x') + "\u200b", {}).value().key.size(), 200U);
  EXPECT_FALSE(make_lock_name("", std::string(201, 'x') + "\u200b", {}));
}

}  // namespace
}  // namespace klock
