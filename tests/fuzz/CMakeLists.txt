# SPDX-License-Identifier: MIT
# One program for each *_fuzz.cpp. The tests are short and always the same; whoever has time runs one for longer:
#   build/fuzz/tests/fuzz/event_fuzz -max_total_time=3600 build/fuzz/found tests/fuzz/corpus/event
# What it finds is mended, and goes into the corpus.

# toml++ says that what it reads as white space cannot be a letter from U+00A1 to U+0499, which it may well be; the
# compilers make a yes or a no of it.
set_source_files_properties(${PROJECT_SOURCE_DIR}/src/config/config_file.cpp TARGET_DIRECTORY klock_config
                            PROPERTIES COMPILE_OPTIONS -fno-sanitize=unreachable)
# No fuzz test links these modules. They are compiled only for clang's warnings.
foreach(module app cli commands flock journal store store_postgres store_redlock supervise)
  target_compile_options(klock_${module} PRIVATE -O0 -fno-sanitize=all)
  set_target_properties(klock_${module} PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
endforeach()
file(GLOB sources CONFIGURE_DEPENDS *_fuzz.cpp)
foreach(source IN LISTS sources)
  get_filename_component(target ${source} NAME_WE)
  string(REPLACE "_fuzz" "" name ${target})
  add_executable(${target} ${source})
  target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
  target_link_libraries(${target} PRIVATE klock_store_local klock_store_redis klock_store_rules klock_output klock_config)
  target_link_options(${target} PRIVATE -fsanitize=fuzzer)
  set(found ${CMAKE_CURRENT_BINARY_DIR}/found/${name})
  file(MAKE_DIRECTORY ${found})
  add_test(NAME fuzz.${name} COMMAND ${target} -seed=1 -runs=10000 -max_len=2048 -timeout=20 -rss_limit_mb=2048
           -artifact_prefix=${found}/ ${found} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  set_tests_properties(fuzz.${name} PROPERTIES LABELS fuzz TIMEOUT 600)
endforeach()
